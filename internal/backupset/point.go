// SPDX-License-Identifier: Apache-2.0

package backupset

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// Point is one backup in a store.
type Point struct {
	Service string
	// Time is in UTC. In a chain, the snapshot was taken just before it.
	Time time.Time
	// Chain is "" for an uncompressed backup. Otherwise it is the Origin and a RandomName.
	Chain string
	// Since is how much older the point is that an increment follows. It is 0 for a full backup.
	Since time.Duration
	Size  int64
}

const (
	secondStamp = "20060102T150405Z"
	milliStamp  = "20060102T150405.000Z"
)

// RandomName returns eight hexadecimal digits.
func RandomName() string { return fmt.Sprintf("%08x", rand.Uint32()) }

// Origin is the name of the point's database, or "" if only a Catalog knows it.
func (p Point) Origin() string { return p.Chain[:max(len(p.Chain)-8, 0)] }

// Name returns the name of the point's object.
func (p Point) Name() string {
	prefix, t := url.PathEscape(p.Service)+"-", p.Time.UTC()
	switch {
	case p.Chain == "":
		return prefix + t.Format(secondStamp) + ".backup"
	case p.Since == 0:
		return prefix + t.Format(milliStamp) + "-" + p.Chain + ".backup.zst"
	}
	return fmt.Sprintf("%s%s-%s.%dms.zst", prefix, t.Format(milliStamp), p.Chain, p.Since.Milliseconds())
}

var pointName = regexp.MustCompile(`^(.*)-(\d{8}T[\d.]+Z)(?:-((?:[0-9a-f]{8}){1,2}))?\.(?:backup|(\d+ms))(?:\.zst)?$`)

// ParseName is the reverse of Point.Name.
func ParseName(name string) (p Point, ok bool) {
	m := pointName.FindStringSubmatch(name)
	if m == nil {
		return p, false
	}
	// The comparison below covers the errors.
	p.Service, _ = url.PathUnescape(m[1])
	p.Time, _ = time.Parse(secondStamp, m[2])
	p.Since, _ = time.ParseDuration(m[4])
	p.Chain = m[3]
	return p, p.Name() == name
}

var temporarySuffix = regexp.MustCompile(`(\.\d+\.new)+$`)

// CutTemporary returns the name of the point for which a temporary object was created.
func CutTemporary(name string) (_ string, ok bool) {
	if !strings.HasSuffix(name, ".new") {
		return name, false
	}
	return temporarySuffix.ReplaceAllString(name, ""), true
}

// List returns the points of a service, or with "" of all services, oldest first.
func List(ctx context.Context, s backup.Store, service string) ([]Point, error) {
	objects, err := s.List(ctx, "")
	return PointsOf(objects, service), err
}

// PointsOf is List for objects that have been listed.
func PointsOf(objects []backup.Object, service string) (points []Point) {
	for _, o := range objects {
		if p, ok := ParseName(o.Name); ok && (service == "" || p.Service == service) {
			p.Size = o.Size
			points = append(points, p)
		}
	}
	coldsort.Stable(points, func(a, b Point) int { return a.Time.Compare(b.Time) })
	return points
}

// Chain returns what is needed to restore the last of some points: a full backup, and increments in order.
func Chain(points []Point) ([]Point, error) {
	first := points[len(points)-1]
	chain := []Point{first}
	for _, p := range slices.Backward(points) {
		if first.Since != 0 && p.Chain == first.Chain && first.Time.Sub(p.Time) == first.Since {
			first, chain = p, append(chain, p)
		}
	}
	if first.Since != 0 {
		return nil, fmt.Errorf("%s depends on the backup of %s, which is missing: choose a time before that",
			chain[0].Name(), first.Time.Add(-first.Since).Format(time.RFC3339Nano))
	}
	slices.Reverse(chain)
	return chain, nil
}

// ParseTime parses a time with a zone, or an age such as "90m".
func ParseTime(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if age, err := time.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil {
		return now.Add(-age.Abs()), nil
	}
	if days, err := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 16); err == nil && strings.HasSuffix(text, "d") {
		return now.Add(-time.Duration(days) * 24 * time.Hour), nil
	}
	normal := strings.ReplaceAll(strings.Replace(strings.ToUpper(text), " ", "T", 1), " ", "")
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05Z0700", secondStamp} {
		if t, err := time.Parse(layout, strings.Replace(normal, "UTC", "Z", 1)); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("invalid time %q: want one with a zone, such as 2027-01-31T14:05:00Z, or an age, such as 90m", text)
}
