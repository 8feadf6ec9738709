// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/banyan-go/banyan/contrib/s3/internal/bucket"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
	list := len(args) == 2 && args[0] == "list"
	get := len(args) == 3 && args[0] == "get"
	put := len(args) == 3 && args[0] == "put"
	if !list && !get && !put {
		return errors.New("usage: banyan-s3 list URL\n       banyan-s3 get URL NAME\n       banyan-s3 put URL NAME")
	}
	store, err := bucket.Open(args[1])
	if err != nil {
		return err
	}
	if put {
		return store.Put(ctx, args[2], in)
	}
	if get {
		r, err := store.Get(ctx, args[2])
		if err != nil {
			return err
		}
		defer r.Close()
		_, err = io.Copy(out, r)
		return err
	}
	objects, err := store.List(ctx, "")
	for _, o := range objects {
		if err := json.NewEncoder(out).Encode(o); err != nil {
			return err
		}
	}
	return err
}
