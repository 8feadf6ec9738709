// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"regexp"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

var cardNumber = regexp.MustCompile(`\b(?:\d[ -]?){15}\d\b`)

// moderation checks every message and edit after it has been said, as a slow outside service would have to.
var moderation = history.Consume("moderation", func(ctx context.Context, batch []place.Logged[Message]) error {
	for _, e := range batch {
		if !cardNumber.MatchString(e.Entry.Text) {
			continue
		}
		if _, err := banyan.Call(ctx, rooms.Of(e.Key), Redact{Cursor: cmp.Or(e.Replaces, e.Cursor)}); err != nil {
			return err
		}
	}
	return nil
})

// Redact reads the message again, because its author may have changed it since.
type Redact struct{ Cursor string }

func (m Redact) Call(_ *Room, self *banyan.Self) (bool, error) {
	message, err := history.Get(self, m.Cursor)
	if errors.Is(err, place.ErrNoEntry) {
		return false, nil
	}
	if err != nil || !cardNumber.MatchString(message.Text) {
		return false, err
	}
	message.Text = cardNumber.ReplaceAllString(message.Text, "[card number]")
	return true, history.Replace(self, m.Cursor, message)
}
