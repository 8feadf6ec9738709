// SPDX-License-Identifier: Apache-2.0

package backupset

import (
	"context"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/dbhook"
)

// Unknown is the name of a database whose backups do not name it.
const Unknown = dbhook.UnknownDatabase

// Label names the database of a full backup. It is written before the backup, and deleted after it.
type Label struct {
	Service string
	// Time is that in the name of the backup.
	Time       time.Time
	Compressed bool
	Database   string
	// Parent is "" unless the database was restored or copied.
	Parent string
}

// LabelFor returns the label of a full backup.
func LabelFor(p Point, database, parent string) Label {
	l := Label{Service: p.Service, Time: p.Time.UTC(), Compressed: p.Chain != "", Database: database, Parent: parent}
	if !l.Compressed {
		l.Time = l.Time.Truncate(time.Second)
	}
	return l
}

// Name returns the name of the label's object. It sorts before that of the backup.
func (l Label) Name() string {
	layout := secondStamp
	if l.Compressed {
		layout = milliStamp
	}
	name := url.PathEscape(l.Service) + "-" + l.Time.UTC().Format(layout) + "-" + l.Database
	if l.Parent != "" {
		name += "-" + l.Parent
	}
	return name + ".label"
}

// Retirement is an operator's statement that a database is gone, and that another one has taken over its location.
// It is void if the database has a point after Time.
type Retirement struct {
	Service             string
	Time                time.Time
	Database, Successor string
}

// Name returns the name of the retirement's object.
func (r Retirement) Name() string {
	return url.PathEscape(r.Service) + "-" + r.Time.UTC().Format(milliStamp) + "-" + r.Database + "-" + r.Successor + ".retired"
}

// PutEmpty stores an object that has only a name.
func PutEmpty(ctx context.Context, s backup.Store, name string) error {
	return s.Put(ctx, name, strings.NewReader(""))
}

const databasePattern = `([0-9a-f]{8}|` + Unknown + `)`

var markerName = regexp.MustCompile(`^(.*)-(\d{8}T[\d.]+Z)-` + databasePattern + `(?:-` + databasePattern + `)?$`)

// parseMarker returns the fields of a label or a retirement. The caller detects errors by formatting the name again.
func parseMarker(name, suffix string) (l Label) {
	name, ok := strings.CutSuffix(name, suffix)
	if !ok {
		return l
	}
	if m := markerName.FindStringSubmatch(name); m != nil {
		l.Service, _ = url.PathUnescape(m[1])
		l.Time, _ = time.Parse(secondStamp, m[2])
		l.Compressed = len(m[2]) == len(milliStamp)
		l.Database, l.Parent = m[3], m[4]
	}
	return l
}

// ParseLabel is the reverse of Label.Name.
func ParseLabel(name string) (Label, bool) {
	l := parseMarker(name, ".label")
	return l, l.Database != "" && l.Name() == name
}

func parseRetirement(name string) (Retirement, bool) {
	l := parseMarker(name, ".retired")
	r := Retirement{Service: l.Service, Time: l.Time, Database: l.Database, Successor: l.Parent}
	return r, r.Database != "" && r.Name() == name
}
