// SPDX-License-Identifier: Apache-2.0

package billing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// The arguments of the jobs.
type (
	Charge struct {
		Account, Invoice string
		Cents            int64
	}
	Mail struct{ To, Text string }
)

// Provider takes payments and sends mail. After a crash, a call may be repeated with the same id.
type Provider interface {
	// Charge returns false if the payment is declined. It must not take the money for one invoice twice.
	Charge(ctx context.Context, id string, c Charge) (paid bool, err error)
	Mail(ctx context.Context, id string, m Mail) error
}

var charges = place.Jobs("charge", func(ctx context.Context, c Charge) error {
	paid, err := service.Use[Provider](ctx).Charge(ctx, place.JobID(ctx), c)
	if err != nil {
		return err
	}
	return place.Reply(ctx, Charged{c.Invoice, paid})
}, place.RetryFor(day), place.OnFailure(func(c Charge, _ error) Charged { return Charged{c.Invoice, false} }))

var mails = place.Jobs("mail", func(ctx context.Context, m Mail) error {
	return service.Use[Provider](ctx).Mail(ctx, place.JobID(ctx), m)
})

// logOnly stands in for a real provider.
type logOnly struct{ log *slog.Logger }

func newProvider(_ context.Context, s *service.Service) (Provider, error) {
	return logOnly{s.Node.Logger()}, nil
}

func (p logOnly) Charge(_ context.Context, id string, c Charge) (bool, error) {
	p.log.Info("invoice charged", "id", id, "invoice", c.Invoice, "cents", c.Cents)
	return true, nil
}

func (p logOnly) Mail(_ context.Context, id string, m Mail) error {
	p.log.Info("mail sent", "id", id, "text", m.Text)
	return nil
}

// Archive stores a file whole, or not at all.
type Archive func(ctx context.Context, name string, write func(context.Context, io.Writer) error) error

// newArchive stands in for an object store, with a directory on the node that runs the job.
func newArchive(context.Context, *service.Service) (Archive, error) {
	dir := cmp.Or(os.Getenv("BILLING_EXPORTS"), "exports")
	return func(ctx context.Context, name string, write func(context.Context, io.Writer) error) error {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		f, err := os.CreateTemp(dir, ".part")
		if err != nil {
			return err
		}
		defer os.Remove(f.Name())
		if err := errors.Join(write(ctx, f), f.Sync(), f.Close()); err != nil {
			return err
		}
		return os.Rename(f.Name(), filepath.Join(dir, name))
	}, nil
}

// Trial is the time from signup to the first invoice.
type Trial time.Duration

func newTrial(context.Context, *service.Service) (Trial, error) {
	text := cmp.Or(os.Getenv("BILLING_TRIAL"), "336h")
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		return Trial(d), nil
	}
	return 0, fmt.Errorf("invalid BILLING_TRIAL %q: use a positive duration, such as 30s", text)
}
