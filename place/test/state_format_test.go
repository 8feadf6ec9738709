// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/big"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// The samples in testdata stand for the data of users. Never replace one: add another when the format changes.
var writeSample = flag.String("write-sample", "", "write samples of the current format to the new files `name`.zip and name.backup")

// sampleNode is the node whose database the sample directories have.
const sampleNode = "n1@sim"

// unzipSample unpacks a database directory of sampleNode.
func unzipSample(t *testing.T, name string) (dir string) {
	t.Helper()
	from, err := zip.OpenReader(name)
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	dir = t.TempDir()
	if err := os.CopyFS(dir, from); err != nil {
		t.Fatal(err)
	}
	return dir
}

// sampleFields is a state whose exported fields were saved.
type sampleFields struct {
	Sold   int
	Pieces map[string]int
	Later  string // did not exist when the sample was written
}

// sampleOwn is a state with its own encoding.
type sampleOwn struct {
	version int
	data    string
}

func (s *sampleOwn) Snapshot() (int, []byte, error) { return s.version, []byte(s.data), nil }

func (s *sampleOwn) Restore(version int, data []byte) error {
	s.version, s.data = version, string(data)
	return nil
}

// sampleAccount is the state of the entities and of the singleton in the samples of format 4.
type sampleAccount struct {
	Cents  int
	PaidAt int64 // when the last reminder fired, in seconds of Unix time
}

func newSampleAccount(context.Context, *banyan.Self) (*sampleAccount, error) {
	return &sampleAccount{}, nil
}

type (
	showFields  struct{}
	showOwn     struct{}
	showAccount struct{}
	// sampleChange adds Cents: at once, or with a reminder at At.
	sampleChange struct {
		Cents int
		At    int64
	}
	samplePayment struct{ Cents int }
)

func (showFields) Call(s *sampleFields, _ *banyan.Self) (string, error)   { return fmt.Sprint(*s), nil }
func (showOwn) Call(s *sampleOwn, _ *banyan.Self) (string, error)         { return fmt.Sprint(*s), nil }
func (showAccount) Call(s *sampleAccount, _ *banyan.Self) (string, error) { return fmt.Sprint(*s), nil }

func (m sampleChange) Call(s *sampleAccount, self *banyan.Self) (string, error) {
	if m.At != 0 {
		return "", place.Remind(self, "payment", time.Unix(m.At, 0), samplePayment{m.Cents})
	}
	s.Cents += m.Cents
	return "", nil
}

func (m samplePayment) Cast(s *sampleAccount, _ *banyan.Self) error {
	s.Cents, s.PaidAt = s.Cents+m.Cents, time.Now().Unix()
	return nil
}

func init() {
	banyan.RegisterCall[showFields]("sample fields")
	banyan.RegisterCall[showOwn]("sample own")
	banyan.RegisterCall[showAccount]("sample account")
	banyan.RegisterCall[sampleChange]("sample change")
	banyan.RegisterCall[handle[sampleArchive]]("%handle")
	place.RegisterReminder[samplePayment]("sample payment")
}

// expectReply returns a function that checks the results of a call.
func expectReply(t *testing.T, what, want string) func(string, error) {
	return func(got string, err error) {
		t.Helper()
		if err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", what, got, err, want)
		}
	}
}

// TestSavedStatesOpen reads states of a database of version 1, at the start that migrates them and at the next.
func TestSavedStatesOpen(t *testing.T) {
	needs.Time(t)
	dir := unzipSample(t, "../testdata/saved-states.zip")
	fields := place.Singleton("fields", func(context.Context, *banyan.Self) (*sampleFields, error) {
		return &sampleFields{Later: "default"}, nil
	}, place.Saved())
	own := place.Singleton("own", func(context.Context, *banyan.Self) (*sampleOwn, error) { return &sampleOwn{}, nil }, place.Saved())
	launch{names: []string{sampleNode}, dir: dir}.run(t, func(s *shop) {
		check := func(when string) {
			ctx := s.ctx(sampleNode)
			expectReply(t, "fields "+when, "{7 map[nuts:3] default}")(banyan.Call(ctx, fields, showFields{}))
			expectReply(t, "own "+when, "{3 sealed}")(banyan.Call(ctx, own, showOwn{}))
		}
		check("at the first start")
		s.redeclareOn(sampleNode, fields, own)
		check("at the second start")
	}, fields, own)
}

// sampleArchive has a value of each sort that the CBOR format tags.
type sampleArchive struct {
	At     time.Time
	Addr   netip.Addr
	Big    *big.Int
	Empty  map[string]int
	Meta   any
	Orders place.Map[string, purchase]
}

func (s *sampleArchive) fill() {
	s.At, s.Addr, s.Big = time.Unix(1e9, 5).In(time.FixedZone("X", 3600)), netip.MustParseAddr("10.0.0.1"), big.NewInt(-7)
	s.Empty, s.Meta = map[string]int{}, samplePayment{3}
	s.Orders.Set("a", purchase{5, true, []string{"note"}})
}

func (s *sampleArchive) String() string {
	return fmt.Sprintf("%v %v %v %#v %#v %v", s.At, s.Addr, s.Big, s.Empty, s.Meta, maps.Collect(s.Orders.All()))
}

// sampleProgram is what wrote the samples of format 4. They are written at the beginning of a bubble's time, and read
// an hour later.
type sampleProgram struct {
	accounts, visits *place.Kind[*sampleAccount]
	total            *place.Single[*sampleAccount]
	archives         *place.Kind[*sampleArchive] // not in the first sample
	due              int64                       // of the reminder of "bob"
}

func newSampleProgram() sampleProgram {
	return sampleProgram{
		accounts: place.Entities("account", newSampleAccount, place.Transactional(), place.Shards(4)),
		visits:   place.Entities("visit", newSampleAccount, place.Saved(), place.Shards(2), place.ExpireAfter(time.Hour+40*time.Second)),
		total:    place.Singleton("total", newSampleAccount, place.Transactional()),
		archives: place.Entities("archive", zeroState[sampleArchive], place.Transactional(), place.Shards(1)),
		due:      time.Date(2000, 1, 1, 1, 0, 30, 0, time.UTC).Unix(),
	}
}

func (p sampleProgram) placed() []place.Placed {
	return []place.Placed{p.accounts, p.visits, p.total, p.archives}
}

// TestFormat4Opens reads database directories of format 4 and backups of version 2, with states as Erlang terms and as
// CBOR.
func TestFormat4Opens(t *testing.T) {
	needs.Time(t)
	t.Run("terms", func(t *testing.T) { openSample(t, "../testdata/format-4", &sampleArchive{}) })
	t.Run("cbor", func(t *testing.T) {
		archive := &sampleArchive{}
		archive.fill()
		openSample(t, "../testdata/format-4-cbor", archive)
	})
}

func openSample(t *testing.T, name string, archive *sampleArchive) {
	t.Run("directory", func(t *testing.T) {
		dir := unzipSample(t, name+".zip")
		if format, err := os.ReadFile(filepath.Join(dir, "format")); err != nil || string(format) != "4\n" {
			t.Fatalf("the sample has format %q, %v", format, err)
		}
		p := newSampleProgram()
		l := launch{names: []string{sampleNode}, at: bubbleStart.Add(time.Hour), dir: dir}
		l.run(t, func(s *shop) { p.check(t, s, archive) }, p.placed()...)
	})
	t.Run("backup", func(t *testing.T) {
		backup, err := os.ReadFile(name + ".backup")
		if err != nil || !strings.HasPrefix(string(backup), "banyan db backup 2\n") {
			t.Fatalf("the sample begins with %.19q, %v", backup, err)
		}
		p := newSampleProgram()
		l := launch{names: three, at: bubbleStart.Add(time.Hour), backup: backup}
		l.run(t, func(s *shop) { p.check(t, s, archive) }, p.placed()...)
	})
}

func (p sampleProgram) check(t *testing.T, s *shop, archive *sampleArchive) {
	ctx := s.ctx(sampleNode)
	var got string
	err := turnOf(ctx, p.archives.Of("ann"), func(s *sampleArchive, _ *banyan.Self) error { got = s.String(); return nil })
	expectReply(t, "archive", archive.String())(got, err)
	expectReply(t, "singleton", "{350 0}")(banyan.Call(ctx, p.total, showAccount{}))
	expectReply(t, "entity", "{100 0}")(banyan.Call(ctx, p.accounts.Of("ann"), showAccount{}))
	expectReply(t, "deleted entity", "{0 0}")(banyan.Call(ctx, p.accounts.Of("gone"), showAccount{}))
	expectReply(t, "entity before its expiry", "{1 0}")(banyan.Call(ctx, p.visits.Of("ann"), showAccount{}))
	pass(time.Until(time.Unix(p.due+30, 0)))
	// Nothing has called "bob", so only its due row can have woken it in time.
	expectReply(t, "reminded entity", fmt.Sprintf("{257 %d}", p.due))(banyan.Call(ctx, p.accounts.Of("bob"), showAccount{}))
	expectReply(t, "expired entity", "{0 0}")(banyan.Call(ctx, p.visits.Of("ann"), showAccount{}))
}

// TestWriteSample writes samples:
//
//	go test ./place/test -run WriteSample -write-sample ../testdata/format-5
func TestWriteSample(t *testing.T) {
	if *writeSample == "" {
		t.Skip("needs -write-sample")
	}
	dir := t.TempDir()
	var backup, archive bytes.Buffer
	p := newSampleProgram()
	launch{names: []string{sampleNode}, dir: dir}.run(t, func(s *shop) {
		ctx := s.ctx(sampleNode)
		for key, cents := range map[string]int{"ann": 100, "bob": 250, "gone": 5} {
			expectReply(t, key, "")(banyan.Call(ctx, p.accounts.Of(key), sampleChange{Cents: cents}))
		}
		for _, key := range []string{"bob", "gone"} {
			expectReply(t, key, "")(banyan.Call(ctx, p.accounts.Of(key), sampleChange{7, p.due}))
		}
		expectReply(t, "visit", "")(banyan.Call(ctx, p.visits.Of("ann"), sampleChange{Cents: 1}))
		expectReply(t, "total", "")(banyan.Call(ctx, p.total, sampleChange{Cents: 350}))
		err := turnOf(ctx, p.archives.Of("ann"), func(s *sampleArchive, _ *banyan.Self) error { s.fill(); return nil })
		if err := errors.Join(err, p.accounts.Delete(ctx, "gone"), s.node(sampleNode).DB.Backup(ctx, &backup)); err != nil {
			t.Fatal(err)
		}
	}, p.placed()...)
	z := zip.NewWriter(&archive)
	// The lock file names the process that had the directory open.
	if err := errors.Join(os.Remove(filepath.Join(dir, "lock")), z.AddFS(os.DirFS(dir)), z.Close()); err != nil || t.Failed() {
		t.Fatal("no samples were written:", err)
	}
	for suffix, data := range map[string][]byte{".zip": archive.Bytes(), ".backup": backup.Bytes()} {
		f, err := os.OpenFile(*writeSample+suffix, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.Write(data)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
