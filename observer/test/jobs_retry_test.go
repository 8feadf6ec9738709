// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/place"
)

var (
	webhookWorks atomic.Bool
	webhook      = place.Jobs("webhook", func(context.Context, string) error {
		if !webhookWorks.Load() {
			return errors.New("secret-error")
		}
		return nil
	})
)

// addWebhooks adds a job that is due, and one that is scheduled.
type addWebhooks struct{}

func (addWebhooks) Call(_ *wallet, self *banyan.Self) (bool, error) {
	return true, errors.Join(webhook.Add(self, "now"), webhook.Add(self, "later", place.After(time.Hour)))
}

func init() { banyan.RegisterCall[addWebhooks]("") }

func TestJobsPageCountsRetries(t *testing.T) {
	webhookWorks.Store(false)
	withSite(t, func(s site) {
		for i := range 12 { // in the shards of both nodes
			call(s, wallets.Of(fmt.Sprint(i)), addWebhooks{})
		}
		s.Pass(35 * time.Second)
		s.get(observer.Viewer, "/job-queues?format=json", 200, `"retrying": 12`)
		body := s.get(observer.Viewer, "/job-queues", 200, `<span class="badge warn">12</span>`)
		if strings.Contains(body, "secret-error") {
			t.Errorf("the page shows a viewer an error:\n%s", body)
		}
		list := links(s.get(observer.Inspector, "/job-queues", 200), `class="badge warn"`)[0]
		s.get(observer.Inspector, list, 200, "secret-error")

		webhookWorks.Store(true)
		s.Pass(2 * time.Minute)
		body = s.get(observer.Viewer, "/job-queues", 200, "webhook")
		if strings.Contains(body, "badge warn") {
			t.Errorf("the page counts jobs that have succeeded or are scheduled:\n%s", body)
		}
	})
}
