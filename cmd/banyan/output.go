// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"
)

// format is how results are printed.
type format struct {
	name   string
	asJSON bool
}

// flags adds the flags for it.
func (f *format) flags(c *cobra.Command) {
	c.Flags().StringVarP(&f.name, "output", "o", "table", "output format: table, wide, json, jsonl or name")
	offer(c, "output", "table", "wide", "json", "jsonl", "name")
	c.Flags().BoolVar(&f.asJSON, "json", false, "shorthand for -o json")
}

// check refuses what is none.
func (f *format) check() error {
	if f.asJSON {
		f.name = "json"
	}
	switch f.name {
	case "table", "wide", "json", "jsonl", "name":
		return nil
	}
	return usage("invalid --output %s: want table, wide, json, jsonl or name", f.name)
}

// rows are results that can be printed in any format.
type rows[T any] struct {
	list   []T
	name   func(T) string
	head   []string // of the columns; those from narrow on are for wide only
	cols   func(T) []string
	narrow int
	bare   bool // without the heading: more of what was printed before
}

// print writes them.
func (r rows[T]) print(w io.Writer, f format) error {
	switch f.name {
	case "json":
		e := json.NewEncoder(jsonOutput(w))
		e.SetEscapeHTML(false) // pids have < and >
		e.SetIndent("", "  ")
		if r.list == nil {
			r.list = []T{}
		}
		return e.Encode(r.list)
	case "jsonl":
		e := json.NewEncoder(jsonOutput(w))
		e.SetEscapeHTML(false) // pids have < and >
		for _, v := range r.list {
			if err := e.Encode(v); err != nil {
				return err
			}
		}
		return nil
	case "name":
		for _, v := range r.list {
			if _, err := fmt.Fprintln(w, printable(r.name(v))); err != nil {
				return err
			}
		}
		return nil
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	line := func(cols []string) {
		if f.name != "wide" {
			cols = cols[:r.narrow]
		}
		for i, c := range cols {
			if c = printable(c); c == "" {
				c = "-"
			}
			if i > 0 {
				c = "\t" + c
			}
			_, _ = io.WriteString(t, c) // Flush tells
		}
		_, _ = io.WriteString(t, "\n")
	}
	if !r.bare {
		line(r.head)
	}
	for _, v := range r.list {
		line(r.cols(v))
	}
	return t.Flush()
}
