// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/global"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/rpc"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/workflow"
)

type (
	statusError struct {
		status int
		text   string
	}
	rangeError  struct{ Min, Max int }
	detailError struct{ cause error }
	aliasError  struct{ of []error }
	listError   []string
)

func (e *statusError) Error() string       { return e.text }
func (rangeError) Error() string           { return "out of range" }
func (*detailError) Error() string         { return "see the cause" }
func (e *detailError) Unwrap() error       { return e.cause }
func (*aliasError) Error() string          { return "an alias" }
func (e *aliasError) Is(target error) bool { return slices.Contains(e.of, target) }
func (listError) Error() string            { return "several problems" }

var (
	errNoSeat     = errors.New("none left")
	errNoRoom     = errors.New("none left")
	errNoSuite    = fmt.Errorf("suite: %w", errNoRoom)
	errNoPlan     = errors.New("no plan")
	errGone       = &statusError{410, "not here"}
	errNoAisle    = fmt.Errorf("aisle: %w", errNoSeat)
	errNoSuchFile = &fs.PathError{Op: "open", Path: "plan", Err: syscall.ENOENT}
)

var somePID = banyan.PID{Node: "gone@host", ID: 1, Creation: 1}

// sentinels are the targets of errors.Is.
var sentinels = []error{
	errNoSeat, errNoRoom, errNoSuite, errNoPlan, errNoAisle, fmt.Errorf("aisle: %w", errNoRoom),
	errGone, &statusError{404, "not here"}, &statusError{410, "removed"}, fmt.Errorf("page: %w", errGone),
	rangeError{1, 2}, rangeError{1, 3}, listError{"a"},
	&detailError{errNoSeat}, &detailError{errNoRoom}, &detailError{errNoPlan}, &detailError{errGone},
	errors.Join(errNoPlan, errGone), fmt.Errorf("%w and %w", errNoSeat, errNoSuite),
	syscall.ENOENT, syscall.EACCES, syscall.ENOSPC, syscall.ECONNREFUSED, errNoSuchFile,
	fs.ErrNotExist, fs.ErrPermission, io.EOF, fmt.Errorf("read: %w", io.EOF), fmt.Errorf("read: %w", errOwnEOF),
	csv.ErrFieldCount, place.Permanent(errNoPlan), fmt.Errorf("guest: %w", place.ErrNoEntity), place.ErrNoEntity,
	supervisor.ErrNotFound, statem.ErrTooManyPostponed, db.ErrTooLarge,
	global.ErrTaken, db.ErrNameTaken, errors.New("the name is taken"), // these have the same text
}

// failures are what a callee returns.
var failures = slices.Concat(sentinels, []error{
	fmt.Errorf("book: %w", errGone),
	fmt.Errorf("book: %v", errGone),
	fmt.Errorf("book: %w", global.ErrTaken),
	fmt.Errorf("book: %w", errNoAisle),
	fmt.Errorf("book: %w, then %w", errNoSuchFile, rangeError{1, 2}),
	errors.Join(errNoAisle, errNoSuite, errGone, syscall.ENOSPC),
	&net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)},
	&os.LinkError{Op: "link", Old: "a", New: "b", Err: syscall.EACCES},
	&aliasError{[]error{errNoSeat, errNoRoom, fs.ErrNotExist}},
	errors.Join(errNoPlan, errNoSeat, &banyan.ProcessError{PID: somePID, Reason: banyan.ErrKilled, Delivered: true}),
	errors.Join(errGone, &banyan.ProcessError{PID: somePID, Reason: banyan.Shutdown(errNoRoom), Delivered: true}),
})

// desk fails as it is told, and keeps errors.
type desk struct {
	Last   error
	Tagged error `etf:",omitempty"`
	Posted []error
	Note   any
}

type (
	// failWith gets failures[Index] from the desk on the last node of Via.
	failWith struct {
		Index int
		Via   []banyan.Atom
	}
	echoError  struct{ Err error }
	keepError  struct{ Index int }
	filedError struct{ Err error }
	readDesk   struct{}
)

func (m failWith) Call(_ *desk, self *banyan.Self) (int, error) {
	if len(m.Via) == 0 {
		return 0, failures[m.Index]
	}
	_, err := banyan.Call(self, banyan.At[*desk]("desk", m.Via[0]), failWith{m.Index, m.Via[1:]})
	return 0, fmt.Errorf("forwarded: %w", err)
}

func (m echoError) Call(*desk, *banyan.Self) (echoError, error) { return m, nil }
func (readDesk) Call(d *desk, _ *banyan.Self) (desk, error)     { return *d, nil }

func (m keepError) Call(d *desk, self *banyan.Self) (int, error) {
	err := failures[m.Index]
	*d = desk{Last: err, Tagged: err}
	return 0, place.Post(self, desks.Of("main"), filedError{err})
}

func (m filedError) Cast(d *desk, _ *banyan.Self) error {
	d.Posted = append(d.Posted, m.Err)
	return nil
}

func newDesk(context.Context, *banyan.Self) (*desk, error) { return &desk{}, nil }

var desks = place.Entities("desk", newDesk)

func init() {
	banyan.RegisterError("match_no_seat", errNoSeat)
	banyan.RegisterError("match_no_room", errNoRoom)
	banyan.RegisterError("match_no_suite", errNoSuite)
	banyan.RegisterCall[failWith]("%match_fail")
	banyan.RegisterCall[echoError]("%match_echo")
	banyan.RegisterCall[keepError]("%match_keep")
	banyan.RegisterCall[readDesk]("%match_read")
	banyan.RegisterCast[filedError]("%match_filed")
}

// wantMatches compares got, which stands for failures[i], with the original.
func wantMatches(t *testing.T, way string, i int, got error) {
	t.Helper()
	if got == nil {
		t.Errorf("%s: failure %d has not arrived", way, i)
	}
	for j, target := range sentinels {
		if want := errors.Is(failures[i], target); errors.Is(got, target) != want {
			t.Errorf("%s: failure %d (%v) and sentinel %d (%v): errors.Is is %v", way, i, got, j, target, !want)
		}
	}
}

func TestErrorsMatchWhereverTheCalleeRuns(t *testing.T) {
	flow := workflow.Define("match", func(r *workflow.Run, i int) (int, error) {
		step := func(_ context.Context, i int) (int, error) { return 0, failures[i] }
		return workflow.Step(r, "fail", step, i, workflow.MaxAttempts(1))
	})
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		var names []banyan.Atom
		for n := range 3 {
			node := c.Service(n).Node
			names = append(names, node.Name())
			if _, err := banyan.Spawn(node, newDesk, banyan.Name("desk")); err != nil {
				t.Fatal(err)
			}
			fail := func(ctx context.Context, i int, via []banyan.Atom) (int, error) {
				if len(via) == 0 {
					return 0, failures[i]
				}
				return rpc.Call[int](ctx, via[0], "desk", "fail", i, via[1:])
			}
			if _, err := rpc.Start(node, rpc.Func2("desk", "fail", fail)); err != nil {
				t.Fatal(err)
			}
		}
		for i, failure := range failures {
			for way, route := range map[string][]banyan.Atom{"local": names[:1], "remote": names[1:2], "chain": names[1:]} {
				first := banyan.At[*desk]("desk", route[0])
				_, err := banyan.Call(c.On(0), first, failWith{i, route[1:]})
				wantMatches(t, way+" call", i, err)
				_, err = rpc.Call[int](c.On(0), route[0], "desk", "fail", i, route[1:])
				wantMatches(t, way+" rpc", i, err)
				echo, _ := banyan.Call(c.On(0), first, echoError{failure})
				wantMatches(t, way+" field", i, echo.Err)
			}
			id := strconv.Itoa(i)
			for n := range 3 {
				_, err := banyan.Call(c.On(n), desks.Of("main"), failWith{Index: i})
				wantMatches(t, "entity", i, err)
				_, err = banyan.Call(c.On(n), desks.Of("main"), failWith{Index: i}, place.Once(id))
				wantMatches(t, "receipt", i, err)
			}
			if err := flow.Start(c.On(0), id, i); err != nil {
				t.Fatal(err)
			}
			_, err := flow.Wait(c.On(1), id)
			wantMatches(t, "run", i, err)

			if _, err := banyan.Call(c.On(0), desks.Of("main"), keepError{i}); err != nil {
				t.Fatal(err)
			}
			c.Pass(100 * time.Millisecond)
			c.Move(desks, "main", (c.Where(desks, "main")+1)%3)
			saved, err := banyan.Call(c.On(0), desks.Of("main"), readDesk{})
			if err != nil || len(saved.Posted) != 1 {
				t.Fatalf("got %+v, %v", saved, err)
			}
			wantMatches(t, "state", i, saved.Last)
			wantMatches(t, "tagged field of a state", i, saved.Tagged)
			wantMatches(t, "post", i, saved.Posted[0])
		}
	}, desks, flow, servicetest.FewShards())
}

// loopError wraps itself.
type loopError struct{}

func (*loopError) Error() string   { return "again" }
func (e *loopError) Unwrap() error { return e }

// replyWithLoop gets a loopError.
type replyWithLoop struct{}

func (replyWithLoop) Call(*desk, *banyan.Self) (int, error) { return 0, &loopError{} }

func init() { banyan.RegisterCall[replyWithLoop]("%match_loop") }

func TestErrorThatWrapsItself(t *testing.T) {
	if code, _, ok := banyan.ErrorCode(&loopError{}); ok {
		t.Errorf("it has the code %s", code)
	}
	servicetest.RunService(t, 2, func(c *servicetest.Cluster) {
		for n := range 2 {
			node := c.Service(n).Node
			if _, err := banyan.Spawn(node, newDesk, banyan.Name("desk")); err != nil {
				t.Fatal(err)
			}
			_, err := banyan.Call(c.On(0), banyan.At[*desk]("desk", node.Name()), replyWithLoop{})
			if err == nil || errors.Is(err, errNoPlan) || !strings.Contains(err.Error(), "wraps itself") {
				t.Errorf("the reply of node %d is %v", n, err)
			}
		}
		remote := banyan.At[*desk]("desk", c.Service(1).Node.Name())
		echo, err := banyan.Call(c.On(0), remote, echoError{&loopError{}})
		if err != nil || echo.Err == nil || !strings.Contains(echo.Err.Error(), "wraps itself") {
			t.Errorf("the field is %v (%v)", echo.Err, err)
		}
	}, servicetest.FewShards())
}

// noteError keeps an error in an any.
type noteError struct{ Index int }

func (m noteError) Call(d *desk, _ *banyan.Self) (int, error) {
	d.Note = failures[m.Index]
	return 0, nil
}

func init() { banyan.RegisterCall[noteError]("%match_note") }

func TestErrorInAnAnyIsNotSaved(t *testing.T) {
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		i := slices.Index(failures, errNoAisle)
		_, err := banyan.Call(c.On(0), desks.Of("main"), noteError{i})
		if err == nil || !strings.Contains(err.Error(), "declare it as error instead of any") {
			t.Errorf("got %v", err)
		}
		if saved, err := banyan.Call(c.On(0), desks.Of("main"), readDesk{}); err != nil || saved.Note != nil {
			t.Errorf("got %+v, %v", saved, err)
		}
	}, desks, servicetest.FewShards())
}
