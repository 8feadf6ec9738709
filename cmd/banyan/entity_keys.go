// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

func entityKeysCommand() *cobra.Command {
	var k connection
	var f format
	var prefix string
	var limit int
	var onlyCount bool
	c := &cobra.Command{
		Use: "keys KIND", Short: "List the keys of the stored entities of a kind", Args: cobra.ExactArgs(1),
		Long: `Keys prints the keys of the stored entities of a kind in byte order, one per line. It starts no entity. The list is
not a snapshot: a key that is created or deleted meanwhile may or may not be in it.

A key that contains unprintable characters or starts with a quote is printed as a quoted Go string. For scripts,
-o jsonl prints one JSON string per line, and -o json an array of strings.`,
		Example: `  banyan entity keys cart --prefix user- --limit 20 --node a@127.0.0.1
  banyan entity keys cart --count --node a@127.0.0.1`,
		RunE: func(c *cobra.Command, args []string) error {
			if limit < 0 {
				return usage("invalid --limit %d: give a positive number, or 0 for all keys", limit)
			}
			if err := f.check(); err != nil {
				return err
			}
			return k.withKind(c, args[0], func(ctx context.Context, client *kindClient) error {
				keys := client.keys(ctx, prefix, limit)
				if onlyCount {
					return printKeyCount(c.OutOrStdout(), keys, client.log)
				}
				return printKeys(c.OutOrStdout(), keys, f)
			})
		},
	}
	k.requestFlags(c)
	f.flags(c)
	c.Flags().StringVar(&prefix, "prefix", "", "only keys that start with this text")
	c.Flags().IntVar(&limit, "limit", 0, "stop after this many keys (default all)")
	c.Flags().BoolVar(&onlyCount, "count", false, "print only the number of keys")
	return strict(c)
}

// printKeyCount counts pages of keys. Remote.Count takes no prefix, and is one request that may exceed any timeout.
func printKeyCount(w io.Writer, keys iter.Seq2[string, error], log *progressLog) error {
	n := 0
	for _, err := range keys {
		if err != nil {
			return err
		}
		n++
		if n%keysPerRequest == 0 {
			log.periodic(fmt.Sprintf("counted %d so far", n))
		}
	}
	_, err := fmt.Fprintln(w, n)
	return err
}

func printKeys(w io.Writer, keys iter.Seq2[string, error], f format) error {
	out := bufio.NewWriter(w)
	separator, end := "[", "[]\n" // of -o json
	for key, err := range keys {
		if err != nil {
			return errors.Join(err, out.Flush())
		}
		switch {
		case f.name == "json":
			_, err = fmt.Fprintf(out, "%s\n  %s", separator, keyJSON(key))
			separator, end = ",", "\n]\n"
		case f.name == "jsonl":
			_, err = fmt.Fprintf(out, "%s\n", keyJSON(key))
		case strings.HasPrefix(key, `"`):
			_, err = fmt.Fprintln(out, strconv.Quote(key))
		default:
			_, err = fmt.Fprintln(out, printable(key))
		}
		if err != nil {
			return err
		}
	}
	if f.name == "json" {
		_, _ = out.WriteString(end) // Flush returns the error
	}
	return out.Flush()
}

func keyJSON(key string) []byte {
	text, _ := json.Marshal(key) // cannot fail for a string
	return printableJSON(text)
}
