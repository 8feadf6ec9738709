// SPDX-License-Identifier: Apache-2.0

package erlfile_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/erlfile"
	"github.com/banyan-go/banyan/ets"
)

type User struct {
	Name   string
	Joined time.Time
}

func ExampleImport() {
	node, err := banyan.Start("import@localhost")
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop(context.Background())
	users, err := ets.NewSet[int, User](node, "users")
	if err != nil {
		log.Fatal(err)
	}

	n, err := erlfile.Import("testdata/otp29/mnesia.backup", "users", func(row erlfile.Row) error {
		var id int
		var u User
		if err := row.Scan(nil, &id, &u.Name, &u.Joined); err != nil { // {user, Id, Name, Joined}
			return err
		}
		return users.Insert(id, u)
	})
	first, _ := users.Lookup(1)
	fmt.Println(n, err, first.Name)
	// Output: 49 <nil> ann
}
