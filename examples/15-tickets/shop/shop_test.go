// SPDX-License-Identifier: Apache-2.0

package shop

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// fakeMailer records the ids of all attempts, and fails the first few.
type fakeMailer struct {
	mu       sync.Mutex
	failures int
	ids      []string
}

func (m *fakeMailer) Send(_ context.Context, id string, _ Order) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ids = append(m.ids, id)
	if len(m.ids) <= m.failures {
		return errors.New("the mail server is down")
	}
	return nil
}

func (m *fakeMailer) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ids = nil
}

func (m *fakeMailer) count() (attempts, distinct int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.ids), len(slices.Compact(slices.Sorted(slices.Values(m.ids))))
}

// shop returns the parts of the service with a fake mailer and another hold time.
func shop(m *fakeMailer, hold time.Duration) []any {
	return append(slices.Clone(Parts),
		service.Provide(func(context.Context, *service.Service) (Mailer, error) { return m.Send, nil }),
		service.Provide(func(context.Context, *service.Service) (HoldTime, error) { return HoldTime(hold), nil }))
}

// send sends a request such as "GET /wallets/ann", and repeats it on the next node after a 503, as a client would.
func send(c *servicetest.Cluster, request, key string) (status int, body string) {
	method, path, _ := strings.Cut(request, " ")
	for attempt := 0; ; attempt++ {
		r := httptest.NewRequest(method, path, nil)
		r.Header.Set("Idempotency-Key", key)
		w := c.Serve(attempt%3, r)
		if w.Code != http.StatusServiceUnavailable || attempt == 20 {
			return w.Code, strings.TrimSpace(w.Body.String())
		}
		c.Pass(time.Second)
	}
}

// expect returns an error unless the response has the status, and a body that contains want.
func expect(c *servicetest.Cluster, request, key string, status int, want string) error {
	if got, body := send(c, request, key); got != status || !strings.Contains(body, want) {
		return fmt.Errorf("%.80s: got %d %s, want %d %s", request, got, body, status, want)
	}
	return nil
}

type exchange struct {
	request, key string
	status       int
	body         string
}

func play(t *testing.T, c *servicetest.Cluster, script []exchange) {
	t.Helper()
	for _, x := range script {
		if err := expect(c, x.request, x.key, x.status, x.body); err != nil {
			t.Error(err)
		}
		c.Pass(100 * time.Millisecond)
	}
}

func TestContract(t *testing.T) {
	needs.Time(t)
	mailer := &fakeMailer{failures: 2}
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		play(t, c, []exchange{
			{"PUT /events/gala?seats=10&price=30", "p", 200, ""},
			{"GET /events/gala", "g", 200, `{"sold":{},"pending":0}`},
			{"GET /wallets/ann", "g", 404, "wallet does not exist"},
			{"POST /wallets/ann/deposit?cents=50", "d", 200, `{"cents":50}`},
			{"POST /wallets/ann/deposit?cents=50", "d", 200, `{"cents":50}`},
			{"POST /wallets/ann/deposit?cents=51", "d", 422, "another message"},

			{"POST /events/gala/seats/7/buy?wallet=bob", "", 200, `"order":1`}, // bob cannot pay
			{"POST /events/gala/seats/7/buy?wallet=ann", "b", 200, `"order":2`},
			{"POST /events/gala/seats/7/buy?wallet=ann", "b", 200, `"order":2`},
			{"POST /events/gala/seats/7/buy?wallet=ann", "c", 422, "taken"},
			{"POST /events/gala/seats/7/buy?wallet=ann", "c", 422, "taken"},
			{"POST /events/gala/seats/7/buy?wallet=bob", "", 422, "taken"},
			{"POST /events/gala/seats/0/buy?wallet=ann", "", 200, `"order":3`}, // nor can ann, now

			{"PUT /events/gala?seats=10&price=30", "", 200, ""},
			{"PUT /events/gala?seats=11&price=30", "", 409, "exists with other values"},
			{"PUT /events/gala?seats=10&price=31", "q", 409, "exists with other values"},
			{"PUT /events/gala?seats=10&price=31", "q", 409, "exists with other values"},
		})
		c.Pass(2 * time.Minute) // a sold seat does not expire
		play(t, c, []exchange{
			{"GET /events/gala", "g", 200, `{"sold":{"7":"ann"},"pending":0}`},
			{"GET /wallets/ann", "g", 200, `{"cents":20}`},
			{"GET /wallets/bob", "", 404, "wallet does not exist"},
		})
		if attempts, distinct := mailer.count(); attempts != 3 || distinct != 1 {
			t.Errorf("%d attempts at a receipt with %d ids, want 3 with 1", attempts, distinct)
		}
	}, shop(mailer, time.Minute)...)
}

func TestInvalidRequests(t *testing.T) {
	long := strings.Repeat("x", 256)
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		if _, err := banyan.Call(c.On(0), wallets.Of("rich"), Deposit{maxBalance}); err != nil {
			t.Fatal(err)
		}
		play(t, c, []exchange{
			{"PUT /events/gala?seats=0&price=1", "", 400, "invalid seats"},
			{"PUT /events/gala?seats=1000001&price=1", "", 400, "invalid seats"},
			{"PUT /events/gala?seats=1&price=-1", "", 400, "invalid price"},
			{"PUT /events/gala?seats=1", "", 400, "invalid price"},
			{"PUT /events/" + long + "?seats=1&price=1", "", 400, "invalid key"},
			{"GET /events/gala", "", 404, "event does not exist"},
			{"GET /events/%ff", "", 400, "invalid key"},
			{"POST /events/gala/seats/0/buy?wallet=ann", "", 404, "event does not exist"},
			{"PUT /events/gala?seats=10&price=0", "", 200, ""},
			{"POST /events/gala/seats/10/buy?wallet=ann", "k", 404, "seat does not exist"},
			{"POST /events/gala/seats/-1/buy?wallet=ann", "", 400, "invalid seat"},
			{"POST /events/gala/seats/x/buy?wallet=ann", "", 400, "invalid seat"},
			{"POST /events/gala/seats/0/buy", "", 400, "invalid key"},
			{"POST /events/gala/seats/0/buy?wallet=%ff", "", 400, "invalid key"},
			{"POST /wallets/ann/deposit?cents=-5", "", 400, "invalid cents"},
			{"POST /wallets/ann/deposit?cents=9223372036854775807", "", 400, "invalid cents"},
			{"POST /wallets/ann/deposit?cents=9223372036854775808", "", 400, "invalid cents"},
			{"POST /wallets/ann/deposit?cents=1", long, 400, "invalid idempotency key"},
			{"POST /wallets/rich/deposit?cents=1", "", 422, "limit"},
			{"GET /wallets/" + long, "", 400, "invalid key"},
			{"DELETE /wallets/" + long, "", 400, "invalid key"},
			{"GET /events/%ff/live", "", 400, "invalid key"},
			{"GET /events/%ff/viewers", "", 400, "invalid key"},
			{"GET /events/none/live", "", 404, "event does not exist"},
			{"GET /events/none/viewers", "", 404, "event does not exist"},
			{"GET /wallets/ann", "", 404, "wallet does not exist"},
			{"GET /events/gala", "", 200, `{"sold":{},"pending":0}`},
		})
	}, append(Parts, servicetest.FewShards())...)
}

// stall keeps a wallet busy, so that a charge has to wait.
type stall struct{ For time.Duration }

func (m stall) Cast(*Wallet, *banyan.Self) error {
	<-time.After(m.For)
	return nil
}

func init() { banyan.RegisterCast[stall]("%wallet_stall") }

func TestLatePaymentIsRefunded(t *testing.T) {
	needs.Time(t)
	mailer := &fakeMailer{}
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		play(t, c, []exchange{
			{"PUT /events/gala?seats=10&price=30", "", 200, ""},
			{"POST /wallets/ann/deposit?cents=50", "", 200, ""},
			{"POST /wallets/bob/deposit?cents=50", "", 200, ""},
		})
		busy := func(wallet string, d time.Duration) {
			if err := banyan.Cast(c.On(0), wallets.Of(wallet), stall{d}); err != nil {
				t.Fatal(err)
			}
			c.Pass(10 * time.Millisecond)
		}
		busy("ann", 6*time.Second)
		busy("bob", 8*time.Second)
		play(t, c, []exchange{
			{"POST /events/gala/seats/7/buy?wallet=ann", "", 200, ""},
			{"POST /events/gala/seats/7/buy?wallet=bob", "", 422, "taken"},
		})
		c.Pass(5 * time.Second)
		play(t, c, []exchange{
			{"GET /events/gala", "", 200, `{"sold":{},"pending":1}`}, // expired, but not settled
			{"POST /events/gala/seats/7/buy?wallet=bob", "", 200, ""},
		})
		c.Pass(time.Minute) // the payment of ann arrives while bob holds the seat
		play(t, c, []exchange{
			{"GET /events/gala", "", 200, `{"sold":{"7":"bob"},"pending":0}`},
			{"GET /wallets/ann", "", 200, `{"cents":50}`},
			{"GET /wallets/bob", "", 200, `{"cents":20}`},
		})
		if attempts, _ := mailer.count(); attempts != 1 {
			t.Errorf("%d receipts, want 1", attempts)
		}
	}, append(shop(mailer, 4*time.Second), servicetest.FewShards())...)
}

// sample limits EveryCrash to a few steps, because each takes a second. BANYAN_CRASH_RUNS=100 covers all.
func sample(t *testing.T) {
	if os.Getenv("BANYAN_CRASH_RUNS") == "" {
		t.Setenv("BANYAN_CRASH_RUNS", "4")
	}
}

func TestPurchaseSurvivesEveryCrash(t *testing.T) {
	needs.Time(t)
	sample(t)
	mailer := &fakeMailer{}
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		mailer.reset()
		send(c, "PUT /events/gala?seats=10&price=30", "create")
		send(c, "POST /wallets/ann/deposit?cents=50", "deposit")
		send(c, "POST /events/gala/seats/7/buy?wallet=ann", "buy")
	}, func(c *servicetest.Cluster) error {
		if _, distinct := mailer.count(); distinct != 1 {
			return fmt.Errorf("receipts with %d ids, want 1", distinct)
		}
		return errors.Join(
			expect(c, "GET /events/gala", "", 200, `{"sold":{"7":"ann"},"pending":0}`),
			expect(c, "GET /wallets/ann", "", 200, `{"cents":20}`))
	}, append(shop(mailer, time.Minute), servicetest.FewShards())...)
}

// The hold is so short that its expiry races with the payment. Either may win, but the books must balance.
func TestExpirySurvivesEveryCrash(t *testing.T) {
	needs.Time(t)
	sample(t)
	mailer := &fakeMailer{}
	refunds := 0
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		mailer.reset()
		send(c, "PUT /events/gala?seats=10&price=30", "create")
		send(c, "POST /wallets/ann/deposit?cents=50", "deposit")
		send(c, "POST /events/gala/seats/7/buy?wallet=ann", "buy")
	}, func(c *servicetest.Cluster) error {
		sold, cents := `{"sold":{"7":"ann"},"pending":0}`, `{"cents":20}`
		if attempts, _ := mailer.count(); attempts == 0 {
			sold, cents = `{"sold":{},"pending":0}`, `{"cents":50}`
			refunds++
		}
		return errors.Join(expect(c, "GET /events/gala", "", 200, sold), expect(c, "GET /wallets/ann", "", 200, cents))
	}, append(shop(mailer, time.Nanosecond), servicetest.FewShards())...)
	if refunds == 0 && os.Getenv("BANYAN_CRASH") == "" {
		t.Error("no run had a refund")
	}
}

func TestPurchaseLogicIsShort(t *testing.T) {
	text, err := os.ReadFile("purchase.go")
	if err != nil {
		t.Fatal(err)
	}
	_, code, ok := strings.Cut(string(text), "\n)\n") // after the imports
	lines := 0
	for line := range strings.Lines(code) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "//") {
			lines++
		}
	}
	if !ok || lines > 50 {
		t.Errorf("purchase.go has %d lines of code, want at most 50", lines)
	}
}
