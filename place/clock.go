// SPDX-License-Identifier: Apache-2.0

package place

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/wallclock"
)

func clockOf(self *banyan.Self) *wallclock.Clock { return wallclock.Of(self.Node()) }

// clock is the source of all times that the activation stores, or compares with stored ones.
func (a *activation) clock() *wallclock.Clock { return a.tenure.p.clock }

// receiptHorizon returns the latest expiry time of receipts that has certainly passed.
func (l *callLedger) receiptHorizon() int64 { return l.a.clock().Horizon(l.a.d.keepsReceipts()) }

// callHorizon is receiptHorizon for numbered calls, whose lifetime does not depend on KeepReceipts.
func (l *callLedger) callHorizon() int64 { return l.a.clock().Horizon(defaultRetention) }
