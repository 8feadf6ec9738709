// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/errno"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/httpserve"
)

// This file has the refusals of a start that need no port, lock or write, so that -print-config can report them next
// to a live node.

// printConfig shows the settings, and returns all those refusals.
func (p *parts) printConfig(c *config, out io.Writer) error {
	c.show(out)
	_, users := c.users()
	credentials := friend.Of[dist.Transport]().Check(c.transport(&clusterhook.Directory{}), c.node)
	return errors.Join(p.checkCrons(c), users, c.checkMachine(), credentials)
}

func (p *parts) checkCrons(c *config) error {
	if !p.ownsProgram || c.roles != "" { // a node with a role may declare only a part
		return nil
	}
	return placeHooks.CheckCrons(p.placed)
}

// checkMachine compares the settings with the files and limits of this machine.
func (c *config) checkMachine() error {
	_, otherData := c.checkOtherData()
	return errors.Join(c.checkLookalikes(), c.checkOpenFiles(httpserve.OpenFiles()), c.checkDirectories(), otherData)
}

// checkOpenFiles refuses a limit of connections with which clients could stop the database. 0 files is no limit.
func (c *config) checkOpenFiles(files int) error {
	if safe := httpserve.DefaultLimit(files); safe > 0 && c.maxConnections > safe {
		return fmt.Errorf("-max-connections %d would let clients take the open files that the database needs: "+
			"use %d or less, or raise the hard limit of open files, which is %d", c.maxConnections, safe, files)
	}
	return nil
}

// checkDirectories refuses a directory that cannot exist, because a file is in its place or in that of a parent.
func (c *config) checkDirectories() error {
	return c.eachDirectory(func(dir string) error {
		info, err := os.Stat(dir)
		if err == nil && !info.IsDir() || errno.Is(err, syscall.ENOTDIR) {
			return &os.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
		}
		return nil
	})
}

// eachDirectory visits the directories that a start creates.
func (c *config) eachDirectory(visit func(dir string) error) error {
	if c.postgres != "" {
		return nil
	}
	for _, f := range []struct{ flag, dir string }{{"data", c.data}, {"meet", c.meet}} {
		if f.dir == "" {
			continue
		}
		if err := visit(f.dir); err != nil {
			return fmt.Errorf("-%s needs a writable directory: %w", f.flag, err)
		}
	}
	return nil
}
