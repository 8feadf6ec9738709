// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
)

func TestOmittedCronIsRefused(t *testing.T) {
	check := friend.Of[place.Placer]().CheckCrons
	nightly := place.Cron("nightly", "0 2 * * *", func(context.Context, time.Time) error { return nil })
	expectRefusal(t, check(nil), `cron job "nightly" would not be scheduled`)
	must(t, check([]place.Placed{place.Bundle(nightly)}))
	must(t, check([]place.Placed{place.Retire("nightly")}))
}
