// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/place"
)

func entitySetCommand() *cobra.Command {
	var k connection
	var guard setGuard
	c := &cobra.Command{
		Use: "set KIND/KEY [FILE|-]", Short: "Replace or create the state of an entity", Args: cobra.RangeArgs(1, 3),
		Long: `Set replaces the whole state of an entity with the JSON in FILE or standard input, and prints the new version. Fields
that the JSON omits become zero. The entity is stopped between two turns; its reminders and its outbox are kept.

Give exactly one of --if-version, --create and --force. If the stored state already equals the new one, the command
succeeds without a write.

Kind and key may also be two arguments. If the kind contains a slash, give all three: KIND KEY FILE. The input is UTF-8,
or UTF-16 with a byte order mark, up to 64 MiB.`,
		Example: `  export BANYAN_NODE=a@127.0.0.1
  banyan entity state cart/user-42 > cart.json     # prints "version 3f9a1c0b5d7e2a64"
  $EDITOR cart.json
  banyan entity set cart/user-42 cart.json --if-version 3f9a1c0b5d7e2a64`,
		RunE: func(c *cobra.Command, args []string) error {
			entity := args[:min(len(args), 2)]
			if len(args) == 2 && strings.Contains(args[0], "/") {
				entity = args[:1]
			}
			kind, key, err := entityArgs(entity)
			if err != nil {
				return err
			}
			expected, err := guard.expected(c.Flags().Changed("if-version"))
			if err != nil {
				return err
			}
			return k.withKind(c, kind, func(ctx context.Context, client *kindClient) error {
				state, err := readState(c, fileArg(args, len(entity)))
				if err != nil {
					return err
				}
				version, err := setState(ctx, client, key, state, expected)
				if err == nil {
					_, err = fmt.Fprintln(c.OutOrStdout(), printable(version))
				}
				return err
			})
		},
	}
	k.requestFlags(c)
	c.Flags().StringVar(&guard.version, "if-version", "", `replace only this version, which "banyan entity state" prints`)
	c.Flags().BoolVar(&guard.create, "create", false, "create the entity, and fail if it exists with another state")
	c.Flags().BoolVar(&guard.force, "force", false, "create the entity or replace any version")
	return strict(c)
}

// setGuard is the flags that say which stored state may be replaced.
type setGuard struct {
	version       string
	create, force bool
}

// expected returns the version for Remote.Set.
func (g setGuard) expected(hasVersion bool) (string, error) {
	switch {
	case g.create && !g.force && !hasVersion:
		return "", nil
	case g.force && !g.create && !hasVersion:
		return place.AnyVersion, nil
	case g.create || !hasVersion || g.force:
		return "", usage(`give exactly one of --if-version VERSION (which "banyan entity state" prints), ` +
			"--create (for a new key) and --force (to replace any version)")
	case g.version == "" || g.version == place.AnyVersion:
		return "", usage(`invalid --if-version %q: give the version that "banyan entity state" prints`, g.version)
	}
	return g.version, nil
}

func readState(c *cobra.Command, path string) ([]byte, error) {
	in, name, err := openText(c, path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	state, err := io.ReadAll(io.LimitReader(in, maxStateText+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	case len(state) > maxStateText:
		return nil, fmt.Errorf("%s is larger than the limit of %d MiB", name, maxStateText>>20)
	case len(bytes.TrimSpace(state)) == 0:
		return nil, fmt.Errorf(`%s is empty: want the state as JSON, as "banyan entity state" prints it`, name)
	}
	number := 0
	for line := range bytes.Lines(state) {
		number++
		if err := checkText(line); err != nil {
			return nil, fmt.Errorf("%s: line %d: %w", name, number, err)
		}
	}
	return state, nil
}

func setState(ctx context.Context, client *kindClient, key string, state []byte, expected string) (string, error) {
	var version string
	attempts := 0
	err := client.replace(ctx, func(ctx context.Context, at place.Remote) (err error) {
		attempts++
		version, err = at.Set(ctx, client.kind, key, state, expected)
		return err
	})
	switch {
	case errors.Is(err, place.ErrInvalidState):
		return "", fmt.Errorf("%s was not changed: %w", printable(client.kind+"/"+key), cause(err))
	case errors.Is(err, place.ErrChanged):
		remedy := `read it again with "banyan entity state" and repeat your edit, or use --force to replace it`
		if expected == "" {
			remedy = "use --if-version or --force to replace it"
		}
		if attempts > 1 {
			remedy = "the request was retried, and an earlier attempt may have been applied; " + remedy
		}
		return "", fmt.Errorf("%w: %s", cause(err), remedy)
	case err != nil && client.answered.Load() || errors.Is(err, errInterrupted):
		return "", fmt.Errorf(`%w; the state may have been set: check it with "banyan entity state"`, err)
	}
	return version, err
}
