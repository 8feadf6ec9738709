// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/pressure"
)

// TestLimitHoldsAfterSlowRequests lets requests leave while they count, and after they have stopped counting.
func TestLimitHoldsAfterSlowRequests(t *testing.T) {
	for periods := range 4 {
		synctest.Test(t, func(t *testing.T) {
			const limit = 2
			gauge := pressure.New(t.Context().Done(), func() {})
			gauge.Inject(time.Second)
			<-time.After(2 * time.Second)
			a := &Control{gauge: gauge, limit: limit} // which no round changes
			enter := func() Ticket { return a.Enter(t.Context(), time.Now()) }
			slow := enter()
			for range periods {
				<-time.After(countPeriod)
				a.Leave(enter())
			}
			a.Leave(slow)
			for round := range 3 {
				var tickets []Ticket
				for range 2 * limit {
					if ticket := enter(); ticket != 0 {
						tickets = append(tickets, ticket)
					}
				}
				if len(tickets) != limit {
					t.Fatalf("%d periods, round %d: admitted %d, want %d", periods, round, len(tickets), limit)
				}
				for _, ticket := range tickets {
					a.Leave(ticket)
				}
				<-time.After(countPeriod)
			}
		})
	}
}
