// SPDX-License-Identifier: Apache-2.0

package turn

import (
	"time"

	"github.com/banyan-go/banyan/internal/carry"
)

// A Leftover is a cast that a server had not handled when it exited.
type Leftover struct {
	Note    any       //lint:any a pointer to the message
	Due     time.Time // when its timer was due, or zero if it was in the mailbox
	Carried carry.Set

	// Only the runtime uses these.
	Record any    //lint:any its record of the message type, or nil
	Gen    uint32 // of the envelope
}

// Unmeasured marks a banyan.Trial whose End has no use for the load. The target is then not asked for it.
type Unmeasured interface{ Unmeasured() }
