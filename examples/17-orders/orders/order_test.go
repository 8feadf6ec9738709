// SPDX-License-Identifier: Apache-2.0

package orders

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// fakePartner applies each key once. It declines an action for the order "no-ACTION". For "lost-ACTION" it applies the
// action, but loses the first seven responses.
type fakePartner struct {
	mu      sync.Mutex
	calls   map[string]int      // by key
	applied map[string][]string // by order
}

func (p *fakePartner) call(_ context.Context, key string, r Request) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.Order == "no-"+r.Action {
		return "", place.Permanent(ErrDeclined)
	}
	if r.Reverses != "" && p.calls[r.Reverses] == 0 {
		return "", nil
	}
	p.calls[key]++
	if p.calls[key] == 1 {
		p.applied[r.Order] = append(p.applied[r.Order], r.Action)
	}
	if r.Order == "lost-"+r.Action && p.calls[key] <= 7 {
		return "", errors.New("bad gateway")
	}
	return key, nil
}

func (p *fakePartner) actions(id string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.applied[id], " ")
}

func TestOrders(t *testing.T) {
	p := &fakePartner{calls: map[string]int{}, applied: map[string][]string{}}
	fake := service.Provide(func(context.Context, *service.Service) (Partner, error) { return p.call, nil })
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		send := func(method, path string, want int) {
			t.Helper()
			if w := c.Serve(0, httptest.NewRequest(method, "/orders/"+path, nil)); w.Code != want {
				t.Errorf("%s %s: %d %s, want %d", method, path, w.Code, w.Body, want)
			}
			c.Pass(time.Second)
		}
		for _, test := range []struct {
			id, decision string
			cancel       bool
			err          error
			actions      string
		}{
			{"approved", "approve", false, nil, "charge ship"},
			{"rejected", "reject", false, ErrRejected, "charge refund"},
			{"forgotten", "", false, workflow.ErrTimeout, "charge refund"},
			{"canceled", "", true, workflow.ErrCanceled, "charge refund"},
			{"no-charge", "", false, ErrDeclined, ""},
			{"no-ship", "approve", false, ErrDeclined, "charge refund"},
			{"lost-charge", "", true, workflow.ErrCanceled, "charge refund"},
			{"lost-ship", "approve", true, workflow.ErrCanceled, "charge ship recall refund"},
		} {
			send("PUT", test.id+"?cents=250&approve_in=10s", http.StatusOK)
			if test.decision != "" {
				send("POST", test.id+"/"+test.decision, http.StatusOK)
			}
			if test.cancel {
				send("DELETE", test.id, http.StatusOK)
			}
			ctx, cancel := context.WithTimeout(c.On(1), time.Minute)
			_, err := order.Wait(ctx, test.id)
			cancel()
			if got := p.actions(test.id); !errors.Is(err, test.err) || got != test.actions {
				t.Errorf("%s: %v after %q, want %v after %q", test.id, err, got, test.err, test.actions)
			}
		}
		send("PUT", "free?cents=0", http.StatusBadRequest)
		send("PUT", strings.Repeat("x", 129)+"?cents=1", http.StatusBadRequest)
		send("GET", "unknown", http.StatusNotFound)
		send("DELETE", "approved", http.StatusConflict)
	}, append(slices.Clone(Parts), fake, servicetest.FewShards())...)
}
