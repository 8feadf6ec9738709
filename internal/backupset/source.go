// SPDX-License-Identifier: Apache-2.0

package backupset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/backup"
)

// Source says where to read a backup.
type Source struct {
	// Location is a file, a directory, or the URL of a store or of one point in it.
	Location string
	// Service selects among the backups of several services. It may be "" if there is only one.
	Service string
	// Database selects among the backups of several databases of the service. It may be "" if only one is in use.
	Database string
	// Before selects the last point that is not later. Zero selects the newest.
	Before time.Time
	// Now, unless it is zero, keeps a point from the future from counting as the newest.
	Now time.Time
	// OpenURL may be nil, and then URLs are refused.
	OpenURL func(url string) (backup.Store, error)
}

var urlScheme = regexp.MustCompile(`^([a-zA-Z][a-zA-Z0-9+.-]+)://`)

// Scheme returns the scheme of a URL in lower case, or "" for a path.
func Scheme(location string) string {
	if m := urlScheme.FindStringSubmatch(location); m != nil {
		return strings.ToLower(m[1])
	}
	return ""
}

// Store returns the store at the location. If the location names one object, it also returns that name.
func (s Source) Store() (store backup.Store, name string, err error) {
	if Scheme(s.Location) == "" {
		if info, err := os.Stat(s.Location); err == nil && info.IsDir() {
			return Dir(s.Location), "", nil
		} else if err != nil {
			return nil, "", fmt.Errorf("open %s: %w", s.Location, errors.Unwrap(err))
		}
		return Dir(filepath.Dir(s.Location)), filepath.Base(s.Location), nil
	}
	if s.OpenURL == nil {
		return nil, "", errors.New(`a URL cannot be read here: copy the backup to a file with "banyan backup fetch"`)
	}
	path, _, _ := strings.Cut(s.Location, "?")
	query, slash := s.Location[len(path):], strings.LastIndexByte(path, '/')
	if path[slash-1] != '/' && (strings.HasSuffix(path, ".backup") || strings.HasSuffix(path, ".zst")) {
		path, name = path[:slash], path[slash+1:]
	}
	store, err = s.OpenURL(path + query)
	return store, name, err
}

// Open returns the selected point as one full, uncompressed backup, as db.DB.Restore takes it. The Point is zero for a
// file with a name of the user's choice. The reader fails when ctx is done, and must be closed.
func (s Source) Open(ctx context.Context) (io.ReadCloser, Point, error) {
	store, name, err := s.Store()
	if err != nil {
		return nil, Point{}, err
	}
	named, isPoint := ParseName(name)
	switch {
	case name != "" && !s.Before.IsZero():
		return nil, Point{}, errors.New("a time was given for a single backup: name its directory, or omit the time")
	case name != "" && s.Database != "":
		return nil, Point{}, errors.New("a database was given for a single backup: name its directory, or omit the database")
	case name != "" && (!isPoint || named.Since == 0):
		r, err := openObject(ctx, store, name)
		return r, named, err
	}
	objects, err := store.List(ctx, "")
	if err != nil {
		return nil, Point{}, err
	}
	points, err := s.choose(objects, name)
	if err != nil {
		return nil, Point{}, err
	}
	return openChain(ctx, store, points), points[len(points)-1], nil
}

// maxGap is by how much a point may precede the requested time unless the user accepts it.
const maxGap = 15 * time.Minute

// Gap returns by how much the result of Open precedes Before, if that exceeds maxGap, and otherwise 0.
func (s Source) Gap(p Point) time.Duration {
	gap := s.Before.Sub(p.Time)
	if s.Before.IsZero() || p.Time.IsZero() || gap <= maxGap {
		return 0
	}
	return gap.Round(time.Second)
}

// CheckGap fails if there is a Gap. A restore must not lose that much unasked. flag is the one that sets Before.
func (s Source) CheckGap(p Point, flag string) error {
	gap := s.Gap(p)
	if gap == 0 {
		return nil
	}
	return fmt.Errorf("the last restore point is %v older than %s, and lacks the writes in between: "+
		`look for a later one with "banyan backup ls", or accept this one with %[2]s %s`,
		gap, flag, p.Time.UTC().Format(time.RFC3339Nano))
}

// choose returns the chain of the selected point.
func (s Source) choose(objects []backup.Object, name string) ([]Point, error) {
	if name != "" {
		points := PointsOf(objects, "")
		if i := slices.IndexFunc(points, func(p Point) bool { return p.Name() == name }); i >= 0 {
			return Chain(points[:i+1])
		}
		return nil, fmt.Errorf("%s: %w", name, os.ErrNotExist)
	}
	catalog, err := s.Catalog(objects)
	if err != nil {
		return nil, err
	}
	var database *Database
	if s.Database == "" {
		database, err = catalog.choose(s.Before)
	} else {
		database, err = catalog.Find(s.Database)
	}
	if err != nil {
		return nil, err
	}
	points := database.Points
	if newest := points[len(points)-1]; s.Before.IsZero() && !s.Now.IsZero() && newest.Time.After(s.Now.Add(time.Minute)) {
		return nil, fmt.Errorf("%s is from the future: check the clocks, and give a time or name a file", newest.Name())
	}
	switch later := slices.IndexFunc(points, func(p Point) bool { return p.Time.After(s.Before) }); {
	case later < 0 || s.Before.IsZero():
		return Chain(points)
	case later > 0:
		return Chain(points[:later])
	}
	return nil, fmt.Errorf("there is no backup before %s: the oldest is of %s",
		s.Before.UTC().Format(time.RFC3339Nano), points[0].Time.Format(time.RFC3339Nano))
}

// Catalog returns the catalog of the selected service, which has at least one database.
func (s Source) Catalog(objects []backup.Object) (*Catalog, error) {
	var services []string
	for _, p := range PointsOf(objects, "") {
		if !slices.Contains(services, p.Service) {
			services = append(services, p.Service)
		}
	}
	switch {
	case len(services) == 0:
		return nil, errors.New("there are no scheduled backups: check the location, or name a file")
	case s.Service == "" && len(services) > 1:
		return nil, fmt.Errorf("there are backups of the services %q: choose one, or name a file", services)
	case s.Service != "" && !slices.Contains(services, s.Service):
		return nil, fmt.Errorf("there are backups of %q, but not of %q: check the location, or name a file", services, s.Service)
	}
	return NewCatalog(objects, cmp.Or(s.Service, services[0]), ""), nil
}
