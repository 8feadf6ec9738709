// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/place/internal/premise"
)

// listedPremises writes each row as a line, with the id that it has in the database.
type listedPremises struct {
	premiseRows
	*strings.Builder
}

func (l listedPremises) Edit(_ context.Context, ids []string, edit func(int, premise.Row) premise.Row) error {
	for i, id := range ids {
		row := edit(i, premise.Row{})
		fmt.Fprintf(l, "premise %s %q %x\n", l.row(id).ID, row.Follower, row.Reply)
	}
	return nil
}

// A later build must find these rows under the same ids.
func TestStoredPremises(t *testing.T) {
	rows := listedPremises{premiseRows{scope: "job"}, new(strings.Builder)}
	run := premise.Begin(rows, true, unknownOutcome)
	run.Unchanged("wallet:ann", "charge")
	if _, err := run.Read(t.Context(), "wallet:ann", "balance", encodeOutcome(new(70), nil)); err != nil {
		t.Fatal(err)
	}
	if err := run.Before(t.Context(), "wallet:ann", "debit"); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(rows, "consumer %s\n", consumerMark("points").row().ID)
	flagged := detail{rank: 1, receiptFlags: receiptFlags{bound: true, callsChanged: true}}
	fmt.Fprintf(rows, "detail %x\n", flagged.encode())
	sample, err := os.ReadFile("testdata/stored/premises.txt")
	if err != nil || string(sample) != rows.String() || parseDetail(flagged.encode()) != flagged {
		t.Errorf("got %v, and the rows:\n%s", err, rows)
	}
}
