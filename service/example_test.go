// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/supervisor"
)

type sender struct{}

func newSender(context.Context, *banyan.Self) (*sender, error) { return &sender{}, nil }

func mail(ctx context.Context, s *service.Service) (service.Running, error) {
	return app.Start(ctx, s.Node, supervisor.New("mail", supervisor.OneForOne, supervisor.Worker("sender", newSender)))
}

// Every node has a process that sends mail.
func ExampleBefore() {
	service.Main("shop", service.Before(mail))
}

type Mailer interface {
	Send(ctx context.Context, to, text string) error
}

type logMailer struct{ node *banyan.Node }

func (m logMailer) Send(ctx context.Context, to, text string) error {
	m.node.Logger().InfoContext(ctx, "mail", "to", to, "text", text)
	return nil
}

func newMailer(_ context.Context, s *service.Service) (Mailer, error) { return logMailer{s.Node}, nil }

type Welcome struct{ To string }

func (m Welcome) Cast(_ *sender, self *banyan.Self) error {
	return service.Use[Mailer](self).Send(self, m.To, "Welcome")
}

// Each node has its own Mailer, which handlers get from Use.
func ExampleProvide() {
	service.Main("shop", service.Provide(newMailer), service.Before(mail))
}
