// SPDX-License-Identifier: Apache-2.0

// Chapter 11: a bank.
//
// Three nodes, each a program of its own, keep accounts in a database together. On each of them clerks transfer money from one account to another, in
// transactions: what one account loses the other one gets, or nothing happens. In the middle of it one node is killed, by SIGKILL. The others go on, the
// node is started again and joins in, and auditors find at every moment the same total.
//
//	go run ./examples/11-bank
//
// While it runs, "banyan db status", "banyan db scan accounts" and the like show the database; the example prints the flags.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	mrand "math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/service"
)

const (
	accounts  = 30
	each      = 100 // what an account has at first
	clerks    = 2   // on each node
	transfers = 50  // that are waited for
)

var nodes = []banyan.Atom{"bank1@127.0.0.1", "bank2@127.0.0.1", "bank3@127.0.0.1"}

// errPoor ends a transfer: the account has not that much.
var errPoor = errors.New("not enough money")

// bank is one node's part of it.
type bank struct {
	db       *db.DB
	accounts *db.Table[string, int]
}

// open makes the table of a node's service, and has its people begin.
func open(ctx context.Context, s *service.Service) error {
	b := &bank{db: s.DB}
	// Not db.Partitioned: all accounts lie in one group, so an audit has them as of one moment without looking twice. Over many groups it would have to find a
	// moment in which none of them changes: see DB.View.
	var err error
	if b.accounts, err = db.NewTable[string, int](ctx, s.DB, "accounts"); err != nil {
		return err
	}
	if err := b.found(ctx); err != nil {
		return err
	}
	for range clerks {
		go b.work(ctx, os.Stdout)
	}
	go b.audit(ctx, os.Stdout)
	return nil
}

func account(i int) string { return fmt.Sprintf("account %02d", i) }

// found gives every account its money, once: it does nothing where there are accounts.
func (b *bank) found(ctx context.Context) error {
	return b.db.Update(ctx, func(tx *db.Tx) error {
		if _, ok, err := b.accounts.Lookup(tx, account(0)); err != nil || ok {
			return err
		}
		for i := range accounts {
			if err := b.accounts.Put(tx, account(i), each); err != nil {
				return err
			}
		}
		return nil
	})
}

// transfer is a transaction over two rows, wherever they are.
func (b *bank) transfer(ctx context.Context, from, to string, amount int) error {
	return b.db.Update(ctx, func(tx *db.Tx) error {
		a, err := b.accounts.Get(tx, from)
		if err != nil {
			return err
		}
		c, err := b.accounts.Get(tx, to)
		if err != nil {
			return err
		}
		if a < amount {
			return errPoor
		}
		return errors.Join(b.accounts.Put(tx, from, a-amount), b.accounts.Put(tx, to, c+amount))
	})
}

// total looks at all accounts as they are at one moment.
func (b *bank) total(ctx context.Context) (sum int, err error) {
	err = b.db.View(ctx, func(tx *db.Tx) error {
		sum = 0
		for row, err := range b.accounts.All(tx, db.Range[string]{}) {
			if err != nil {
				return err
			}
			if row.Value < 0 {
				return fmt.Errorf("%s has %d", row.Key, row.Value)
			}
			sum += row.Value
		}
		return nil
	})
	return sum, err
}

// again reports whether a transaction may simply be tried again: nothing was done. One whose outcome is unknown is looked up by who must know; a clerk who moves
// money about at random need not.
func again(err error) bool {
	return errors.Is(err, db.ErrConflict) || errors.Is(err, db.ErrNoQuorum) || errors.Is(err, db.ErrUnknown)
}

// work is a clerk's day: a line for each transfer that is done.
func (b *bank) work(ctx context.Context, out io.Writer) {
	for ctx.Err() == nil {
		from, to := mrand.IntN(accounts), mrand.IntN(accounts)
		if from == to {
			continue
		}
		switch err := b.transfer(ctx, account(from), account(to), 1+mrand.IntN(50)); {
		case err == nil:
			fmt.Fprintln(out, "done")
		case errors.Is(err, errPoor), again(err), ctx.Err() != nil:
		default:
			fmt.Fprintln(out, "a transfer failed:", err)
			return
		}
	}
}

// audit says what the total is, again and again.
func (b *bank) audit(ctx context.Context, out io.Writer) {
	for ctx.Err() == nil {
		sum, err := b.total(ctx)
		switch {
		case err == nil:
			fmt.Fprintln(out, "total", sum)
		case !again(err) && ctx.Err() == nil:
			fmt.Fprintln(out, "an audit failed:", err)
			return
		}
	}
}

// serve is one node, until its input ends.
func serve(settings []string) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // however it ends
		cancel()
	}()
	return service.Run(ctx, "bank", settings, service.Nodes(nodes...), service.Start(open))
}

// branch is a node in a program of its own, and what it has said so far.
type branch struct {
	*exec.Cmd
	in           io.Closer
	log          string // a file
	done, audits atomic.Int64
	wrong        atomic.Value // a line that should not be
	ended        chan struct{}
}

func (s *story) launch(ctx context.Context, name banyan.Atom) (*branch, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, "-branch", "-node", string(name), "-epmd", strconv.Itoa(s.epmd), "-drain", "0", // all end together: nobody takes anything
		"-data", s.dir, "-meet", filepath.Join(s.dir, "meet"), "-cookie-file", filepath.Join(s.dir, "cookie"))
	log, err := os.Create(filepath.Join(s.dir, string(name)+".log"))
	if err != nil {
		return nil, err
	}
	defer log.Close() // the branch has its own
	cmd.Stderr = log
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	b := &branch{Cmd: cmd, in: in, log: log.Name(), ended: make(chan struct{})}
	go func() {
		defer close(b.ended)
		b.listen(out)
	}()
	return b, cmd.Start()
}

func (b *branch) listen(out io.Reader) {
	for in := bufio.NewScanner(out); in.Scan(); {
		switch line := in.Text(); line {
		case "done":
			b.done.Add(1)
		case fmt.Sprint("total ", accounts*each):
			b.audits.Add(1)
		default:
			b.wrong.Store(line)
		}
	}
}

// more waits until the branch has done so many transfers more, and audits.
func (b *branch) more(count int64) error {
	done, audits := b.done.Load()+count, b.audits.Load()+2 // the first of them may have begun before
	for t := time.NewTicker(10 * time.Millisecond); ; {
		if line := b.wrong.Load(); line != nil {
			return fmt.Errorf("%s: %v", b.Args[3], line)
		}
		if b.done.Load() >= done && b.audits.Load() >= audits {
			t.Stop()
			return nil
		}
		select {
		case <-t.C:
		case <-b.ended:
			text, _ := os.ReadFile(b.log) // it may have said nothing
			return fmt.Errorf("%s has ended:\n%s", b.Args[3], text)
		}
	}
}

// close lets the branch end in order.
func (b *branch) close() error {
	_ = b.in.Close() // that is the sign
	<-b.ended
	return b.Wait()
}

// story is what the example tells.
type story struct {
	epmd int
	dir  string
	out  io.Writer
}

func (s *story) tell(ctx context.Context) error {
	names, err := banyan.Start("names@127.0.0.1", banyan.WithTransport(dist.New(dist.Config{Cookie: "unused", Listen: "127.0.0.1:0",
		Names: &dist.EPMD{Port: s.epmd, Listen: "127.0.0.1"}})), banyan.WithLogger(slog.New(slog.DiscardHandler))) // the port mapper outlives the killed
	if err != nil {
		return err
	}
	defer names.Stop(context.Background())
	branches := map[banyan.Atom]*branch{}
	for _, name := range nodes {
		if branches[name], err = s.launch(ctx, name); err != nil {
			return err
		}
	}
	fmt.Fprintf(s.out, "three nodes open a bank; --epmd-port %d --cookie-file %s show it to banyan db\n", s.epmd, filepath.Join(s.dir, "cookie"))
	all := func(names ...banyan.Atom) error {
		for _, name := range names {
			if err := branches[name].more(transfers); err != nil {
				return err
			}
		}
		fmt.Fprintf(s.out, "%d transfers at each of %d, and every audit finds %d\n", transfers, len(names), accounts*each)
		return nil
	}
	if err := all(nodes...); err != nil {
		return err
	}
	victim := branches[nodes[0]]
	if err := victim.Process.Kill(); err != nil {
		return err
	}
	<-victim.ended
	_ = victim.Wait() // it was killed: an error
	fmt.Fprintf(s.out, "%s is killed\n", nodes[0])
	if err := all(nodes[1:]...); err != nil {
		return err
	}
	if branches[nodes[0]], err = s.launch(ctx, nodes[0]); err != nil {
		return err
	}
	fmt.Fprintf(s.out, "%s is started again\n", nodes[0])
	if err := all(nodes...); err != nil {
		return err
	}
	for _, name := range nodes {
		if err := branches[name].close(); err != nil {
			return err
		}
	}
	return nil
}

func run(ctx context.Context, out io.Writer) error {
	dir, err := os.MkdirTemp("", "bank-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := os.WriteFile(filepath.Join(dir, "cookie"), []byte(rand.Text()), 0o600); err != nil {
		return err
	}
	port, err := freePort()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	s := &story{epmd: port, dir: dir, out: out}
	return s.tell(ctx)
}

func main() {
	err := error(nil)
	if len(os.Args) > 1 && os.Args[1] == "-branch" { // the example starts its nodes so
		err = serve(os.Args[2:])
	} else {
		err = run(context.Background(), os.Stdout)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// freePort finds a port for a port mapper of our own. It is below those that the system gives out by itself: one of
// those could go to somebody else before the mapper listens.
func freePort() (port int, err error) {
	for i := range 100 {
		port = 10000 + (os.Getpid()+i)%2000
		var l net.Listener
		if l, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			return port, l.Close()
		}
	}
	return 0, err
}
