// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/banyan-go/banyan/internal/plaintext"

	"github.com/spf13/cobra"
)

func main() {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := refuseCR(os.Args[1:])
	if err == nil {
		err = root().ExecuteContext(ctx)
	}
	cancel()
	if err != nil {
		fmt.Fprintln(os.Stderr, "banyan:", plaintext.Of(strings.TrimPrefix(err.Error(), "banyan: ")))
		os.Exit(exitCode(err))
	}
}

// root is the command with all its subcommands.
func root() *cobra.Command {
	c := &cobra.Command{
		Use:           "banyan",
		Short:         "Erlang/OTP-style distribution and durable entities for Go",
		SilenceUsage:  true, // an error that is not about usage must stay readable
		SilenceErrors: true, // main prints it
	}
	c.AddCommand(alarmsCommand(), auditCommand(), backupCommand(), callCommand(), eventsCommand(), healthCommand(), logsCommand(), observerCommand(), procCommand(), psCommand(), topCommand(), treeCommand(),
		groupsCommand(), linksCommand(), namesCommand(), poolsCommand(), rostersCommand(), routersCommand(),
		dbCommand(), deadCommand(), demoCommand(), demoNodeCommand(), newCommand(), nodeCommand(), entityCommand(), jobCommand(), pingCommand(), placeCommand(), tableCommand(), traceCommand(), versionCommand(), workflowCommand())
	organizeHelp(c)
	c.PersistentPreRunE = refuseBlanks
	return strict(c)
}
