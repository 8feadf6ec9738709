// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/db/internal/host"
)

// TestRegisterTogether: names that are asked for at one moment share transactions, and each has its own answer.
func TestRegisterTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, node, n := namesOfOne(t, "")
		holder := waiter(t, node)
		if _, err := n.Register(t.Context(), "name 7", holder); err != nil {
			t.Fatal(err)
		}
		const many = 60
		tokens, errs := make([]Token, many+1), make([]error, many+1)
		var asked sync.WaitGroup
		allAsked := make(chan struct{})
		databaseOf(d).host().Do(func(*host.Core) { <-allAsked }) // a commit takes longer than asking
		for i := range many + 1 {
			asked.Go(func() { tokens[i], errs[i] = n.Register(t.Context(), fmt.Sprint("name ", i%many), holder) }) // one of them twice
		}
		synctest.Wait()
		close(allAsked)
		asked.Wait()
		moments := map[uint64]bool{}
		for i, token := range tokens {
			switch {
			case i == 7:
				var taken *NameTakenError
				if !errors.As(errs[i], &taken) || taken.Holder.PID != holder {
					t.Errorf("the one that was taken: %v", errs[i])
				}
			case i%many == 0: // below
			case errs[i] != nil || !token.Valid():
				t.Errorf("name %d: %v, %v", i, token, errs[i])
			default:
				moments[token.Value()] = true
			}
		}
		if (errs[0] == nil) == (errs[many] == nil) || !errors.Is(errors.Join(errs[0], errs[many]), ErrNameTaken) {
			t.Errorf("one name for two: %v and %v", errs[0], errs[many])
		}
		if len(moments) > many/4 {
			t.Errorf("%d names took %d transactions", many, len(moments))
		}
		var late []Token
		some := make(chan struct{})
		asked.Go(func() {
			for i := 0; ; i++ {
				token, err := n.Register(t.Context(), fmt.Sprint("late ", i), holder)
				if err != nil {
					if !errors.Is(err, ErrClosed) {
						t.Errorf("after the end: %v", err)
					}
					return
				}
				late = append(late, token)
				if len(late) == 20 {
					close(some)
				}
			}
		})
		<-some
		n.Close()
		asked.Wait()
		for _, token := range append(late, tokens...) {
			if token.Valid() {
				t.Errorf("%v is valid, and the names are closed", token)
			}
		}
	})
}

// TestGiveBackTwoGrants: a name may have to be given back twice at a time: its holder has ended, and of a later grant
// nobody knows whether it was written. Neither is forgotten for the other.
func TestGiveBackTwoGrants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, node, n := namesOfOne(t, "")
		holder := waiter(t, node)
		held, err := n.Register(t.Context(), "till", holder)
		if err != nil {
			t.Fatal(err)
		}
		n.drop(func(*holding) bool { return true })
		n.takeBack("till", held.h.grant+2)
		synctest.Wait()
		if _, err := n.Register(t.Context(), "till", holder); err != nil {
			t.Error(err)
		}
		if err := n.Unregister(t.Context(), "till"); err != nil {
			t.Error(err)
		}
	})
}

// TestNamesOfSeveralPages: a node that reads the names anew has all of them, though they fill more than a page.
func TestNamesOfSeveralPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, node, n := namesOfOne(t, "")
		holder := waiter(t, node)
		for i := range 20 {
			if _, err := n.Register(t.Context(), fmt.Sprintf("%*d", pageBytes/16, i), holder); err != nil {
				t.Fatal(err)
			}
		}
		var c nameCache
		if err := c.load(databaseOf(d)); err != nil || len(c.rows) != 20 {
			t.Errorf("%d names, %v", len(c.rows), err)
		}
	})
}
