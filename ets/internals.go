// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"github.com/banyan-go/banyan/internal/friend"
)

// internals has the functions that Banyan's own packages use. See package friend.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]
