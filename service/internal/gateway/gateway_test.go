// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
)

func TestGatewayClassifiesTemporaryErrors(t *testing.T) {
	errClosed := &failure.Declared{Status: http.StatusServiceUnavailable, Text: "closed for stocktaking"}
	for err, want := range map[error]failureClass{
		fmt.Errorf("%w: %w", place.ErrOverloaded, banyan.ErrNotDelivered): classUnavailable,
		&turn.Temporary{Err: place.Temporary(errors.New("later"))}:        classUnavailable,
		&turn.Temporary{Err: errClosed}:                                   classUnavailable,
		place.Temporary(errors.New("later")):                              classUnknown,
		io.ErrUnexpectedEOF:                                               classUnknown,
		sql.ErrNoRows:                                                     classInternal,
	} {
		if got := etf.Format((&gatewayRequest{verb: verbCall, isTuple: true}).result(nil, err)); !strings.HasPrefix(got, "{error,{banyan,"+string(want)) {
			t.Errorf("%v: got %s, want %s", err, got, want)
		}
	}
}

func TestStopWaitsForRequestsInProgress(t *testing.T) {
	var p inProgress
	if first, second := p.enter(1), p.enter(1); first != "" || second != overloadedText {
		t.Fatalf("with a limit of one: got the refusals %q and %q", first, second)
	}
	p.close()
	if got := p.enter(2); got != stoppingText {
		t.Errorf("after close: got the refusal %q", got)
	}
	idle, _ := p.closed()
	select {
	case <-idle:
		t.Fatal("idle with a request in progress")
	default:
	}
	p.leave()
	<-idle
}

func TestSilentClientsAreForgotten(t *testing.T) {
	var clients gatewayClients
	silent := gatewayClient{Client: banyan.PID{Node: "a@h"}, Discovers: true}
	active := gatewayClient{Client: banyan.PID{Node: "b@h"}, Discovers: true}
	want := []banyan.PID{active.Client}
	now := time.Now()
	clients.hear(silent, now)
	now = now.Add(clientSilence)
	clients.hear(active, now)
	if got := clients.discovering(now); !slices.Equal(got, want) || len(clients.all()) != 2 {
		t.Errorf("live clients: %v of %v", got, clients.all())
	}
	clients.hear(active, now.Add(clientMemory))
	if got := clients.all(); !slices.Equal(got, want) {
		t.Errorf("remembered clients: %v", got)
	}
}
