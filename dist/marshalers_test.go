// SPDX-License-Identifier: Apache-2.0

package dist_test

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// jsonBox has an unexported field and JSON methods.
type jsonBox[T any] struct{ value T }

func (b jsonBox[T]) MarshalJSON() ([]byte, error)     { return json.Marshal(b.value) }
func (b *jsonBox[T]) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &b.value) }

type appointment struct {
	At   time.Time
	Room string `json:"-"`
}

type (
	diary            struct{ entry jsonBox[appointment] }
	setAppointment   struct{ Entry jsonBox[appointment] }
	pairAppointments struct{ Entry jsonBox[appointment] }
)

func (m setAppointment) Cast(d *diary, _ *banyan.Self) error {
	d.entry = m.Entry
	return nil
}

func (m pairAppointments) Call(d *diary, _ *banyan.Self) ([2]jsonBox[appointment], error) {
	return [2]jsonBox[appointment]{d.entry, m.Entry}, nil
}

func init() {
	banyan.RegisterCast[setAppointment]("%set_appointment")
	banyan.RegisterCall[pairAppointments]("%pair_appointments")
}

func TestMarshalersLoseNothingBetweenNodes(t *testing.T) {
	newYork, err := time.LoadLocation("America/New_York")
	if err != nil {
		t.Fatal(err)
	}
	want := appointment{time.Date(2027, 3, 1, 9, 0, 0, 0, newYork), "attic"} // a month later, the offset differs
	for _, from := range []string{"a@sim", "b@sim"} {
		synctest.Test(t, func(t *testing.T) {
			s := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim")) // the first message opens the connection
			if _, err := banyan.SpawnState(s.Node("a@sim"), &diary{}, banyan.Name("diary")); err != nil {
				t.Fatal(err)
			}
			ctx, to := s.Node(from).Context(t.Context()), banyan.At[*diary]("diary", "a@sim")
			if err := banyan.Cast(ctx, to, setAppointment{jsonBox[appointment]{want}}); err != nil {
				t.Fatal(err)
			}
			entries, err := banyan.Call(ctx, to, pairAppointments{jsonBox[appointment]{want}})
			if err != nil {
				t.Fatal(err)
			}
			for i, kind := range []string{"cast", "call"} {
				got := entries[i].value
				if got.Room != want.Room || !got.At.AddDate(0, 1, 0).Equal(want.At.AddDate(0, 1, 0)) {
					t.Errorf("%s from %s: got %v in %q, want %v", kind, from, got, got.At.Location(), want)
				}
			}
		})
	}
}
