// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/warnings"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
)

// seatMachine is held for a minute. It postpones notes meanwhile.
type seatMachine struct {
	statem.Machine[string]
	Log  []string
	Bulk []byte
}

type (
	// seatStep runs the function that seatSteps has for it.
	seatStep    struct{ Name string }
	seatNote    struct{ Text string }
	seatTimeout struct{ Text string }
	seatRelease struct{}
	seatLog     struct{}
	seatUnknown struct{}
)

var errSeatRefused = errors.New("refused")

var seatSteps = map[string]func(*seatMachine) error{
	"nothing": func(*seatMachine) error { return nil },
	"hold": func(s *seatMachine) error {
		s.Next("held")
		return nil
	},
	"sell": func(s *seatMachine) error {
		s.Next("sold")
		return nil
	},
	"refuse": func(s *seatMachine) error {
		s.Next("sold")
		statem.Insert(s, seatNote{"inserted"})
		return errSeatRefused
	},
	"overflow": func(s *seatMachine) error { // it is refused only after its transition
		s.Next("sold")
		statem.Insert(s, seatNote{"inserted"})
		s.Bulk = make([]byte, 5<<20)
		return nil
	},
	"unregistered": func(s *seatMachine) error {
		s.Next("sold")
		statem.StateTimeout(s, time.Second, seatUnknown{})
		return nil
	},
	"watch": func(s *seatMachine) error {
		statem.EventTimeout(s, 10*time.Second, seatTimeout{"quiet"})
		statem.Timeout(s, "fee", 30*time.Second, seatTimeout{"fee"})
		return nil
	},
	"remind": func(s *seatMachine) error {
		statem.Timeout(s, "note", time.Second, seatNote{"reminded"})
		return nil
	},
	"repeat": func(s *seatMachine) error {
		s.Repeat()
		return nil
	},
	"insert": func(s *seatMachine) error {
		statem.Insert(s, seatNote{"inserted"})
		return nil
	},
	"note later": func(s *seatMachine) error {
		statem.StateTimeout(s, time.Second, seatNote{"timed out"})
		return nil
	},
	"crash": func(*seatMachine) error {
		<-time.After(100 * time.Millisecond)
		panic("a bug")
	},
	"beep": func(s *seatMachine) error {
		statem.Timeout(s, "beep", time.Second, seatTimeout{"beep"})
		return nil
	},
	"update": func(s *seatMachine) error {
		statem.UpdateTimeout(s, "fee", seatTimeout{"late fee"})
		return nil
	},
}

func (m seatStep) Call(s *seatMachine, self *banyan.Self) (bool, error) {
	name, stops := strings.CutSuffix(m.Name, " and stop")
	if stops {
		self.Stop(nil)
	}
	return true, seatSteps[name](s)
}

func (s *seatMachine) Enter(*banyan.Self, string) error {
	s.Log = append(s.Log, s.State())
	if s.State() == "held" {
		statem.StateTimeout(s, time.Minute, seatRelease{})
	}
	return nil
}

func (m seatNote) Cast(s *seatMachine, _ *banyan.Self) error {
	if s.State() == "held" {
		return s.Postpone()
	}
	s.Log = append(s.Log, m.Text)
	return nil
}

func (m seatTimeout) Cast(s *seatMachine, _ *banyan.Self) error {
	s.Log = append(s.Log, m.Text)
	if m.Text == "beep" && s.State() != "sold" {
		return registry.ErrOffline
	}
	return nil
}

func (seatRelease) Cast(s *seatMachine, _ *banyan.Self) error {
	s.Next("free")
	return nil
}

func (seatUnknown) Cast(*seatMachine, *banyan.Self) error { return nil }
func (seatLog) ReadOnly() bool                            { return true }

func (seatLog) Call(s *seatMachine, _ *banyan.Self) ([]string, error) { return s.Log, nil }

func init() {
	banyan.RegisterCall[seatStep]("%seat_step")
	banyan.RegisterCall[seatLog]("%seat_log")
	banyan.RegisterCast[seatNote]("%seat_note")
	banyan.RegisterCast[seatRelease]("seat_release")
	place.RegisterReminder[seatTimeout]("%seat_timeout")
}

func newSeatMachine(context.Context, *banyan.Self) (*seatMachine, error) {
	return &seatMachine{Machine: statem.In("free")}, nil
}

var seatMachines = place.Entities("seat", newSeatMachine, place.Transactional(), place.Shards(2), place.Idle(7*time.Second))

func stepSeat(c *servicetest.Cluster, name string, opts ...banyan.CallOption) error {
	_, err := banyan.Call(c.On(0), seatMachines.Of("a"), seatStep{name}, opts...)
	return err
}

func expectSeat(t *testing.T, c *servicetest.Cluster, want string) {
	t.Helper()
	s, _, err := seatMachines.Peek(c.On(0), "a")
	must(t, err)
	if got := fmt.Sprint(s.State(), s.Log); got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
}

func TestSavedMachineSurvivesMoveAndCrash(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		must(t, stepSeat(c, "hold"))
		due := time.Now().Add(time.Minute)
		c.Move(seatMachines, "a", 1)
		must(t, stepSeat(c, "nothing"))
		c.Kill(1)
		c.Move(seatMachines, "a", 0)
		must(t, banyan.Cast(c.On(0), seatMachines.Of("a"), seatNote{"note"}))
		c.Pass(time.Second)
		c.Move(seatMachines, "a", 2)
		c.Pass(time.Until(due) - time.Second)
		expectSeat(t, c, "held[free held]")
		c.Pass(2 * time.Second)
		expectSeat(t, c, "free[free held free note]")

		must(t, errors.Join(stepSeat(c, "hold"), stepSeat(c, "sell")))
		c.Pass(2 * time.Minute)
		expectSeat(t, c, "sold[free held free note held sold]")
	}, seatMachines)
}

// The count feeds the alarm for lost messages.
func TestIdleMachineStopsWithoutDeadLetters(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		node := banyan.NodeOf(c.On(0))
		before := node.Stats().DeadLetters
		must(t, stepSeat(c, "sell"))
		awake := node.Stats().Processes
		c.Pass(time.Minute)
		if got := node.Stats(); got.Processes >= awake || got.DeadLetters != before {
			t.Errorf("got %+v, want fewer than %d processes, and %d dead letters", got, awake, before)
		}
	}, seatMachines)
}

func TestSavedMachineIsRolledBack(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, stepSeat(c, "hold"))
		for _, step := range []string{"refuse", "overflow", "unregistered"} {
			must(t, banyan.Cast(c.On(0), seatMachines.Of("a"), seatNote{step}))
			if err := stepSeat(c, step); err == nil || errors.Is(err, banyan.ErrDied) {
				t.Errorf("%s: got %v, want a refusal", step, err)
			}
			must(t, stepSeat(c, "nothing"))
			expectSeat(t, c, "held[free held]")
		}
		c.Pass(2 * time.Minute)
		expectSeat(t, c, "free[free held free refuse overflow unregistered]")
	}, seatMachines)
}

func TestOnlyEventsCancelStoredEventTimeout(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, errors.Join(stepSeat(c, "watch", place.Once("k")), stepSeat(c, "watch", place.Once("k"))))
		_, err := banyan.Call(c.On(0), seatMachines.Of("a"), seatLog{})
		must(t, err)
		_ = stepSeat(c, "refuse")
		c.Pass(11 * time.Second)
		expectSeat(t, c, "free[free quiet]")

		must(t, errors.Join(stepSeat(c, "watch"), stepSeat(c, "update")))
		c.Pass(29 * time.Second)
		expectSeat(t, c, "free[free quiet]")
		c.Pass(2 * time.Second)
		expectSeat(t, c, "free[free quiet late fee]")
	}, seatMachines)
}

func TestSavedMachineWithoutRemindersRefusesTimeout(t *testing.T) {
	single := place.Singleton("seat", newSeatMachine, place.Transactional())
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		if _, err := banyan.Call(c.On(0), single, seatStep{"hold"}); !errors.Is(err, place.ErrNoReminders) {
			t.Errorf("got %v, want ErrNoReminders", err)
		}
	}, single)
}

func TestTransitionOfStoppingMachineIsSaved(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, stepSeat(c, "hold and stop"))
		c.Pass(2 * time.Minute)
		expectSeat(t, c, "free[free held free]")
	}, seatMachines)
}

func TestPostponedTimeoutIsNotReplaced(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, errors.Join(stepSeat(c, "hold"), stepSeat(c, "remind")))
		c.Pass(2 * time.Second)
		must(t, errors.Join(stepSeat(c, "remind"), stepSeat(c, "remind")))
		c.Pass(2 * time.Minute)
		expectSeat(t, c, "free[free held free reminded reminded]")
	}, seatMachines)
}

// The next activation handles the casts that a crash has left before it fires the timeout again.
func TestPostponedTimeoutSurvivesChangeOfStateAfterCrash(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, errors.Join(stepSeat(c, "hold"), stepSeat(c, "note later")))
		c.Pass(2 * time.Second)
		crashed := make(chan error)
		go func() { crashed <- stepSeat(c, "crash") }()
		c.Pass(50 * time.Millisecond)
		must(t, banyan.Cast(c.On(0), seatMachines.Of("a"), seatRelease{}))
		if err := <-crashed; !errors.Is(err, banyan.ErrDied) {
			t.Errorf("got %v, want ErrDied", err)
		}
		c.Pass(time.Minute)
		expectSeat(t, c, "free[free held free timed out]")
	}, seatMachines)
}

func TestPostponedInsertedEventIsStored(t *testing.T) {
	for name, fault := range map[string]func(*servicetest.Cluster){
		"no fault": func(*servicetest.Cluster) {},
		"crash": func(c *servicetest.Cluster) {
			c.Kill(0)
			must(t, c.Restart(0))
		},
		"restart of the entity": func(c *servicetest.Cluster) { must(t, stepSeat(c, "nothing and stop")) },
	} {
		t.Run(name, func(t *testing.T) {
			servicetest.Run(t, 1, func(c *servicetest.Cluster) {
				must(t, errors.Join(stepSeat(c, "insert"), stepSeat(c, "hold")))
				must(t, errors.Join(stepSeat(c, "insert"), stepSeat(c, "insert")))
				c.Pass(time.Second)
				fault(c)
				c.Pass(2 * time.Minute)
				expectSeat(t, c, "free[free inserted held free inserted inserted]")
			}, seatMachines)
		})
	}
}

func TestRepeatEntersFirstStateOfConvertedEntity(t *testing.T) {
	type plainSeat struct{ Log []string }
	banyan.RegisterCall[handle[plainSeat]]("%handle")
	plain := place.Entities("seat", zeroState[plainSeat], place.Transactional(), place.Shards(2))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, turnOf(c.On(0), plain.Of("a"), func(s *plainSeat, _ *banyan.Self) error {
			s.Log = []string{"plain"}
			return nil
		}))
		update(t, c, 0, seatMachines)
		must(t, stepSeat(c, "nothing"))
		if log, err := banyan.Call(c.On(0), seatMachines.Of("a"), seatLog{}); len(log) != 1 || err != nil {
			t.Errorf("before Repeat, the log is %q (%v)", log, err)
		}
		must(t, stepSeat(c, "repeat"))
		expectSeat(t, c, "free[plain free]")
	}, plain)
}

func TestWaitingTimeoutDoesNotCrashEntity(t *testing.T) {
	var log warnings.Log
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		must(t, stepSeat(c, "beep"))
		c.Pass(time.Minute)
		must(t, stepSeat(c, "sell"))
		c.Pass(10 * time.Second)
		expectSeat(t, c, "sold[free sold beep]")
		if strings.Contains(log.String(), "seat") {
			t.Errorf("the log has:\n%s", &log)
		}
	}, seatMachines, service.With(log.Option()))
}

func TestEditOfMachineCancelsItsStateTimeout(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for state, want := range map[string]string{"held": "free[free]", "sold": "sold[]"} {
			must(t, stepSeat(c, "hold"))
			_, err := nodeOf(c, 0).Set(c.On(0), "seat", "a", fmt.Appendf(nil, `{"Machine":%q,"Log":null,"Bulk":null}`, state), place.AnyVersion)
			must(t, err)
			c.Pass(2 * time.Minute)
			expectSeat(t, c, want)
		}
	}, seatMachines)
}

var writeMachineSample = flag.String("write-machine-sample", "", "write a new sample backup to this file")

func TestSampleOfMachinesOpens(t *testing.T) {
	sockets := registry.New[*seatMachine]("socket", place.Shards(1))
	connected := func(ctx context.Context, f func() error) error {
		return sockets.Serve(ctx, "a", nil, &seatMachine{}, func(context.Context, banyan.Ref[*seatMachine]) error { return f() })
	}
	if *writeMachineSample != "" {
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			var backup bytes.Buffer
			must(t, errors.Join(stepSeat(c, "hold"), stepSeat(c, "watch")))
			must(t, connected(c.On(0), func() error { return c.Service(0).DB.Backup(c.On(0), &backup) }))
			must(t, os.WriteFile(*writeMachineSample, backup.Bytes(), 0o644))
		}, seatMachines, sockets)
	}
	sample, err := os.ReadFile("../testdata/format-5-machines.backup")
	must(t, err)
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		pass(90 * time.Second)
		if log, err := banyan.Call(ctx, seatMachines.Of("a"), seatLog{}); fmt.Sprint(log) != "[free held quiet fee free]" {
			t.Errorf("got %v: %v", log, err)
		}
		must(t, connected(ctx, func() error { return nil }))
	}, restoring(sample), seatMachines, sockets)
}

// snapshotSeat saves itself, and its Restore replaces the machine.
type snapshotSeat struct {
	statem.Machine[byte] `place:"-"`
	holds                byte
}

func (s *snapshotSeat) Snapshot() (int, []byte, error) { return 1, []byte{s.State(), s.holds}, nil }

func (s *snapshotSeat) Restore(_ int, data []byte) error {
	*s = snapshotSeat{statem.In(data[0]), data[1]}
	return nil
}

type (
	holdSnapshotSeat struct{}
	freeSnapshotSeat struct{}
)

func (holdSnapshotSeat) Call(s *snapshotSeat, _ *banyan.Self) (bool, error) {
	s.holds++
	s.Next(s.holds)
	if s.holds > 1 {
		return false, errSeatRefused
	}
	statem.StateTimeout(s, time.Second, freeSnapshotSeat{})
	return true, nil
}

func (freeSnapshotSeat) Cast(s *snapshotSeat, _ *banyan.Self) error {
	s.holds = 0
	return nil
}

func init() { banyan.RegisterCall[holdSnapshotSeat]("%hold_snapshot_seat") }

func TestRollbackKeepsTimersOfMachineWithSnapshot(t *testing.T) {
	kind := place.Entities("seat", func(context.Context, *banyan.Self) (*snapshotSeat, error) { return &snapshotSeat{}, nil },
		place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for _, want := range []error{nil, errSeatRefused, nil} {
			if _, err := banyan.Call(c.On(0), kind.Of("a"), holdSnapshotSeat{}); !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
			c.Pass(600 * time.Millisecond)
		}
	}, kind)
}

// untaggedSeat saves itself, and does not say that its timeouts may be lost.
type untaggedSeat struct{ statem.Machine[byte] }

func (s *untaggedSeat) Snapshot() (int, []byte, error) { return 1, []byte{s.State()}, nil }

func (s *untaggedSeat) Restore(_ int, data []byte) error {
	s.Next(data[0])
	return nil
}

type freeUntaggedSeat struct{}

func (freeUntaggedSeat) Cast(s *untaggedSeat, _ *banyan.Self) error {
	s.Next(0)
	return nil
}

func TestTimeoutOfMachineWithSnapshotIsRefused(t *testing.T) {
	kind := buildAs[untaggedSeat](place.Transactional())
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		err := turnOf(c.On(0), kind.Of("a"), func(s *untaggedSeat, _ *banyan.Self) error {
			s.Next(1)
			statem.StateTimeout(s, time.Second, freeUntaggedSeat{})
			return nil
		})
		expectError(t, err, "Snapshot", `place:"-"`)
		must(t, turnOf(c.On(0), kind.Of("a"), func(s *untaggedSeat, _ *banyan.Self) error {
			if s.State() != 0 {
				t.Error("the seat is held without its timeout")
			}
			return nil
		}))
	}, kind)
}
