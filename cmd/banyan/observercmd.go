// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
)

func observerCommand() *cobra.Command {
	var k connection
	var address string
	var secretOnly bool
	c := &cobra.Command{
		Use: "observer", Short: "Print the link to a node's observer", Args: cobra.NoArgs,
		Long: `Observer prints a link to each observer of the node. Unless the observer has users, the link contains
its secret, which is valid until the node restarts. The secret of a service's -admin address is also
the password for /debug/pprof/.`,
		Example: `  banyan observer --node shop@127.0.0.1
  kubectl exec shop-0 -- banyan observer --address localhost:9464    # for kubectl port-forward`,
		RunE: func(c *cobra.Command, _ []string) error {
			if _, _, err := net.SplitHostPort(address); address != "" && err != nil {
				return usage("invalid --address %q: want host:port", address)
			}
			return k.look(c.Context(), nil, func(ctx context.Context, v ops.View) error {
				links, err := v.ObserverLinks(ctx)
				switch {
				case err != nil:
					return err
				case len(links) == 0:
					return coded{exitNotFound, fmt.Errorf("%s serves no observer: start it with -admin 127.0.0.1:9464", v.Via())}
				case secretOnly && links[0].Secret == "":
					return coded{exitNotFound, fmt.Errorf("the observer of %s has users: use the secret of one", v.Via())}
				case secretOnly:
					_, err = fmt.Fprintln(c.OutOrStdout(), printable(links[0].Secret))
					return err
				}
				_, host, _ := strings.Cut(string(v.Via()), "@")
				for _, l := range links {
					l.Address = cmp.Or(address, l.Address)
					if _, err := fmt.Fprintln(c.OutOrStdout(), printable(l.URL(host))); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	k.flags(c, answerTime)
	c.Flags().StringVar(&address, "address", "", "host:port at which your browser reaches the observer (default: where it listens)")
	c.Flags().BoolVar(&secretOnly, "secret", false, "print only the secret of the first link")
	return strict(c)
}
