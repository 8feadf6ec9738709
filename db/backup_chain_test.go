// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/backupfile"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/dbhook"
)

// chainTest takes backups on the first of five nodes, which has no replica of some groups.
type chainTest struct {
	*party
	d     *DB
	chain dbhook.BackupChain
	dir   string
	last  backupset.Point
}

func newChainTest(t *testing.T) *chainTest {
	p := newParty(t, 5, Options{})
	p.opts.Expect = sims(p.names)
	p.start(p.names...)
	p.until(30*time.Second, "three voters everywhere", p.caughtUp(0, 3))
	for _, d := range p.dbs {
		p.until(10*time.Second, "a version with splits", func() bool { return databaseOf(d).version() >= txn.VersionSplits })
	}
	d := p.dbs[p.names[0]]
	return &chainTest{party: p, d: d, chain: internals{}.NewBackupChain(d), dir: t.TempDir()}
}

func (c *chainTest) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// next adds a point, and returns it merged with its chain. The first write of the backup blocks for some time.
func (c *chainTest) next(stall time.Duration) []byte {
	c.t.Helper()
	ctx := c.t.Context()
	p := backupset.Point{Service: "s", Chain: "00000000", Time: time.Unix(0, 0)}
	if c.last.Chain != "" {
		p.Time, p.Since = c.last.Time.Add(time.Second), time.Second
	}
	c.check(c.chain.Next(ctx, p.Since == 0, func(write func(io.Writer) error) (err error) {
		p.Size, err = backupset.Put(ctx, backupset.Dir(c.dir), p, func(w io.Writer) error { return write(&stallingWriter{w, stall}) })
		return err
	}))
	c.last = p
	r, _, err := backupset.Source{Location: c.dir}.Open(ctx)
	c.check(err)
	defer r.Close()
	merged, err := io.ReadAll(r)
	c.check(err)
	return merged
}

type stallingWriter struct {
	io.Writer
	stall time.Duration
}

func (w *stallingWriter) Write(b []byte) (int, error) {
	<-time.After(w.stall)
	w.stall = 0
	return w.Writer.Write(b)
}

func TestIncrementsAddUpToAFullBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newChainTest(t), t.Context()
		source := rand.NewChaCha8([32]byte{})
		random := rand.New(source)
		open := func(name string, options ...TableOption) *Table[int, []byte] {
			table, err := NewTable[int, []byte](ctx, c.d, name, options...)
			c.check(err)
			return table
		}
		wide, small := open("wide", Partitioned()), open("small")
		change := func(table *Table[int, []byte], n, keys int) {
			c.try(c.names[0], func(tx *Tx) (err error) {
				for range n {
					key, value := random.IntN(keys), make([]byte, 400)
					_, _ = source.Read(value)
					if random.IntN(4) == 0 {
						err = errors.Join(err, table.Delete(tx, key))
					} else {
						err = errors.Join(err, table.Put(tx, key, value))
					}
				}
				return err
			})
		}
		change(wide, 2000, 2000)
		change(open("written last", Partitioned()), 50, 50)
		c.next(3 * viewIdle)
		fullSize, cheap := c.last.Size, 0
		const rounds = 20 // more than one merge takes
		for round := range rounds {
			change(wide, 10, 2000)
			change(small, 3, 10)
			switch round {
			case 2:
				c.check(databaseOf(c.d).splitAll(ctx, 1))
			case 5:
				c.check(c.d.Drop(ctx, "small"))
				small = open("small")
			case 7:
				c.check(c.d.Drop(ctx, "written last"))
			case 9:
				if c.chain.Next(ctx, false, func(write func(io.Writer) error) error { return errors.Join(write(io.Discard), io.EOF) }) == nil {
					t.Fatal("a failed upload was not reported")
				}
			case 11, 17:
				c.crash(c.names[1+round%4])
				change(wide, 10, 2000)
				c.reboot(c.names[1+round%4])
			}
			c.until(time.Minute, "stable groups", c.caughtUp(uint8(min(round/2, 1)), 3))
			var want bytes.Buffer
			c.check(c.d.Backup(ctx, &want))
			if !bytes.Equal(c.next(0), want.Bytes()) {
				t.Fatalf("round %d: the chain differs from a full backup", round)
			}
			if c.last.Size < fullSize/30 {
				cheap++
			}
		}
		t.Logf("%d of %d increments are small", cheap, rounds)
		if cheap < rounds/4 {
			t.Fail()
		}
	})
}

func TestIncrementsAreConsistentUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newChainTest(t), t.Context()
		for _, name := range c.names[1:] {
			c.sim.Delay(c.names[0], name, time.Millisecond, 3*time.Millisecond)
		}
		l := newLedger(c.party)
		defer l.run(c.names...)()
		for range 6 {
			l.progress()
			in, err := backupfile.NewReader(bytes.NewReader(c.next(0)))
			c.check(err)
			in.NextTable()
			sum := 0
			for row, ok := in.NextRow(); ok; row, ok = in.NextRow() {
				var balance int
				c.check(etf.Unmarshal(row.Value, &balance))
				sum += balance
			}
			if sum != ledgerAccounts*ledgerOpening {
				t.Fatalf("%s has %d in all", c.last.Name(), sum)
			}
		}
		increment, err := backupset.Dir(c.dir).Get(ctx, c.last.Name())
		c.check(err)
		defer increment.Close()
		plain, err := backupset.Decompress(increment)
		c.check(err)
		if !errors.Is(c.d.Restore(ctx, plain), ErrBackup) {
			t.Error("an increment alone was not refused")
		}
	})
}
