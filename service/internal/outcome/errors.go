// SPDX-License-Identifier: Apache-2.0

package outcome

import (
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
)

// ErrStarting: the message was not delivered, and may be sent again.
var ErrStarting = fmt.Errorf("the service is starting: %w", banyan.ErrNotDelivered)

const (
	// MaxKey is the length limit of an idempotency key.
	MaxKey = 255
	// invalidKeyText replaces the text of place.ErrInvalidKey in a response.
	invalidKeyText = "invalid idempotency key: send one Idempotency-Key header with 1 to 255 printable ASCII " +
		"characters, either as a quoted string or without quotes and commas"
)

var placeHooks = friend.Of[place.Placer]()
