// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
)

func TestConsumerReadings(t *testing.T) {
	got := consumerReadings([]ops.ConsumerStats{
		{Kind: "account", Log: "history", Name: "recent", Lag: 5 * time.Minute, Error: "refused"},
		{Kind: "account", Log: "history", Name: "slow", Lag: 301 * time.Second},
		{Kind: "account", Log: "history", Name: "failing", Lag: time.Hour, Error: "refused" + strings.Repeat("!", 10_000)},
	}, maxConsumerLag)
	if len(got) != 2 || got[0].On == got[1].On || !got[0].Over || !got[1].Over {
		t.Fatalf("readings = %+v, want two separate alarms", got)
	}
	if want := `consumer "slow" of log "history" of "account" is 5m1s behind`; got[0].Text != want {
		t.Errorf("text = %q, want %q", got[0].Text, want)
	}
	if text := got[1].Text; !strings.Contains(text, "failed: refused") || len(text) > 500 {
		t.Errorf("text = %q, want the beginning of the error", text)
	}
}
