// SPDX-License-Identifier: Apache-2.0

package cpuprofile

import (
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"time"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// Summary is a profile by process.
type Summary struct {
	Busy    time.Duration
	Rows    []Row // the busiest first
	LeftOut int
}

// Row is one process, or all of a kind that have no label of their own.
type Row struct {
	Process, Kind string
	Busy          time.Duration
	Functions     []Function
}

// Function is one that was busy itself.
type Function struct {
	Name string
	Busy time.Duration
}

// The bounds of a summary, and of a profile.
const (
	maxRows      = 50
	maxFunctions = 5
	maxBytes     = 64 << 20
)

// The labels that the runtime gives to goroutines: see process_kind.go of the root package.
const (
	kindLabel    = "banyan"
	processLabel = "process"
)

// sample is one of the profile: how long this was so.
type sample struct {
	leaf   uint64 // the location
	busy   int64
	labels [][2]uint64 // numbers of texts
}

// contents is what is read of a profile.
type contents struct {
	samples   []sample
	functions map[uint64]uint64 // by location: the function on top
	names     map[uint64]uint64 // of functions: numbers of texts
	texts     []string
}

func (c *contents) text(n uint64) string {
	if n < uint64(len(c.texts)) {
		return c.texts[n]
	}
	return ""
}

// Read reads a profile as runtime/pprof writes it.
func Read(r io.Reader) (Summary, error) {
	z, err := gzip.NewReader(r)
	if err != nil {
		return Summary{}, fmt.Errorf("read the profile: %w", err)
	}
	b, err := io.ReadAll(io.LimitReader(z, maxBytes))
	if err != nil {
		return Summary{}, fmt.Errorf("read the profile: %w", err)
	}
	c := contents{functions: map[uint64]uint64{}, names: map[uint64]uint64{}}
	if err := c.read(b); err != nil {
		return Summary{}, fmt.Errorf("read the profile: %w", err)
	}
	return c.sum(), nil
}

// The fields that are read.
const (
	profileSample   = 2
	profileLocation = 4
	profileFunction = 5
	profileText     = 6

	sampleLocation, sampleValue, sampleLabel = 1, 2, 3
	labelKey, labelText                      = 1, 2
	anyID                                    = 1
	locationLine, lineFunction, functionName = 4, 1, 2
)

func (c *contents) read(b []byte) error {
	return fields(b, func(field int, n uint64, part []byte) (err error) {
		switch field {
		case profileText:
			c.texts = append(c.texts, string(part))
		case profileSample:
			err = c.readSample(part)
		case profileLocation:
			var id, function uint64
			lines := 0
			err = fields(part, func(field int, n uint64, part []byte) error {
				switch {
				case field == anyID:
					id = n
				case field == locationLine && lines == 0: // the innermost of those that are inlined
					lines++
					return fields(part, func(field int, n uint64, _ []byte) error {
						if field == lineFunction {
							function = n
						}
						return nil
					})
				}
				return nil
			})
			c.functions[id] = function
		case profileFunction:
			var id, name uint64
			err = fields(part, func(field int, n uint64, _ []byte) error {
				switch field {
				case anyID:
					id = n
				case functionName:
					name = n
				}
				return nil
			})
			c.names[id] = name
		}
		return err
	})
}

func (c *contents) readSample(b []byte) error {
	var s sample
	var locations, values []uint64
	err := fields(b, func(field int, n uint64, part []byte) (err error) {
		switch field {
		case sampleLocation:
			locations, err = numbers(locations, n, part)
		case sampleValue:
			values, err = numbers(values, n, part)
		case sampleLabel:
			var l [2]uint64
			err = fields(part, func(field int, n uint64, _ []byte) error {
				if field == labelKey || field == labelText {
					l[field-1] = n
				}
				return nil
			})
			s.labels = append(s.labels, l)
		}
		return err
	})
	if len(locations) > 0 {
		s.leaf = locations[0]
	}
	if len(values) > 0 { // the first counts samples, the last nanoseconds
		s.busy = int64(values[len(values)-1])
	}
	c.samples = append(c.samples, s)
	return err
}

// sum joins the samples of each process.
func (c *contents) sum() (s Summary) {
	type who struct{ process, kind string }
	rows := map[who]map[string]time.Duration{}
	for _, x := range c.samples {
		var w who
		for _, l := range x.labels {
			switch c.text(l[0]) {
			case kindLabel:
				w.kind = c.text(l[1])
			case processLabel:
				w.process = c.text(l[1])
			}
		}
		if rows[w] == nil {
			rows[w] = map[string]time.Duration{}
		}
		rows[w][c.text(c.names[c.functions[x.leaf]])] += time.Duration(x.busy)
		s.Busy += time.Duration(x.busy)
	}
	for w, functions := range rows {
		r := Row{Process: w.process, Kind: w.kind}
		for name, busy := range functions {
			r.Busy += busy
			r.Functions = append(r.Functions, Function{name, busy})
		}
		coldsort.Sort(r.Functions, func(a, b Function) int { return cmp.Or(cmp.Compare(b.Busy, a.Busy), cmp.Compare(a.Name, b.Name)) })
		r.Functions = r.Functions[:min(len(r.Functions), maxFunctions)]
		s.Rows = append(s.Rows, r)
	}
	coldsort.Sort(s.Rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(b.Busy, a.Busy), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Process, b.Process))
	})
	if n := len(s.Rows) - maxRows; n > 0 {
		s.Rows, s.LeftOut = s.Rows[:maxRows], n
	}
	return s
}
