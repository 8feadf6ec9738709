// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/observer"
)

func TestSuspendAnEntity(t *testing.T) {
	withSite(t, func(s site) {
		call(s, wallets.Of("ann"), setNote{"before"})
		info, err := ops.PlaceAt("n0@sim").Entity(s.On(0), "wallet", "ann")
		harness.Check(t, err)
		act := func(do string) {
			s.post(observer.Operator, url.Values{"do": {do}, "pid": {info.PID.String()}}, "same-origin", 303)
		}
		act("suspend")
		if _, err := banyan.Call(s.On(0), wallets.Of("ann"), setNote{"during"}); !errors.Is(err, banyan.ErrTimeout) {
			t.Errorf("a call to the suspended entity: %v", err)
		}
		s.get(observer.Operator, "/process?pid="+url.QueryEscape(info.PID.String()), 200, "suspended", "before")
		act("resume")
		call(s, wallets.Of("ann"), setNote{"after"})
		s.get(observer.Operator, "/entity?kind=wallet&key=ann", 200, "after")
	})
}

func TestDoubleClickDiscardsOnce(t *testing.T) {
	withSite(t, func(s site) {
		call(s, wallets.Of("ann"), fill{})
		s.Pass(5 * time.Second)
		list := s.get(observer.Operator, "/dead-letters?from=+wallet/ann+", 200)
		confirm := s.get(observer.Operator, links(list, `class="button small danger"`)[0], 200, "dead-letters?from=wallet%2Fann")
		form := hiddenFields(confirm)
		var clicks sync.WaitGroup
		for range 2 {
			clicks.Go(func() { s.post(observer.Operator, form, "same-origin", 303) })
		}
		clicks.Wait()
		s.post(observer.Operator, form, "same-origin", 303)
		s.Pass(time.Minute)
		if body := s.post(observer.Operator, form, "same-origin", 409); !strings.Contains(body, "Go back") {
			t.Errorf("a late repeat has no way back:\n%s", body)
		}
		var discarded []string
		for record, err := range db.At("n0@sim").Audit(s.On(0), time.Time{}) {
			harness.Check(t, err)
			if record.Action == "dead discard" && record.Error == "" {
				discarded = append(discarded, record.Detail)
			}
		}
		if len(discarded) != 1 || discarded[0] != "job mail from wallet:ann" {
			t.Errorf("the audit trail has %q", discarded)
		}
	})
}

func TestDeadLettersArePagedNewestFirst(t *testing.T) {
	withSite(t, func(s site) {
		const letters = 137
		for i := range letters {
			call(s, wallets.Of(fmt.Sprint("k", i)), fill{})
			s.Pass(200 * time.Millisecond)
		}
		s.Pass(5 * time.Second)
		first := s.get(observer.Inspector, "/dead-letters?name=mail", 200, "100 of 137")
		all := first + s.get(observer.Inspector, links(first, `rel="next"`)[0], 200, "37 of 137", `value="mail"`, "Newer")
		for i := letters - 1; i >= 0; i-- {
			var found bool
			_, all, found = strings.Cut(all, fmt.Sprintf("From wallet:k%d.", i))
			if !found {
				t.Fatalf("letter %d is missing, or out of order", i)
			}
		}
		s.get(observer.Inspector, "/dead-letters?page=9223372036854775807", 200, "37 of 137")
	})
}
