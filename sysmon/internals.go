// SPDX-License-Identifier: Apache-2.0

package sysmon

import "github.com/banyan-go/banyan/internal/friend"

// internals is what the other packages of this module may use: see package friend. Monitor grants it.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]
