// SPDX-License-Identifier: Apache-2.0

//go:build linux

package sqlserver

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/freeport"
)

// Site owns a temporary directory, and the ports and processes of the servers in it.
type Site struct {
	dir       string
	account   *syscall.Credential // PostgreSQL and PgBouncer refuse to run as root
	locks     []io.Closer
	processes []*process
}

// NewSite returns a site without servers. Call Close in the end.
func NewSite() (*Site, error) {
	dir, err := os.MkdirTemp("", "sqlserver")
	if err != nil || os.Geteuid() != 0 {
		return &Site{dir: dir}, err
	}
	u, err := user.Lookup("nobody")
	if err != nil {
		return nil, err
	}
	uid, _ := strconv.Atoi(u.Uid) // numeric on Linux
	gid, _ := strconv.Atoi(u.Gid)
	return &Site{dir: dir, account: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}, os.Chown(dir, uid, gid)
}

// Close stops all servers, and removes their files.
func (s *Site) Close() error {
	for _, p := range s.processes {
		p.stop(p.abort)
	}
	for _, l := range s.locks {
		l.Close()
	}
	return os.RemoveAll(s.dir)
}

func (s *Site) port() (int, error) {
	port, lock, err := freeport.Reserve()
	if err == nil {
		s.locks = append(s.locks, lock)
	}
	return port, err
}

func (s *Site) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.SysProcAttr = s.dir, &syscall.SysProcAttr{Credential: s.account}
	return cmd
}

func (s *Site) run(program string, args ...string) (string, error) {
	out, err := s.command(program, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", filepath.Base(program), err, out)
	}
	return string(out), err
}

type process struct {
	*exec.Cmd
	abort  syscall.Signal
	exited chan struct{}
}

// start runs a server, and waits until ready returns nil.
func (s *Site) start(cmd *exec.Cmd, abort syscall.Signal, ready func() error) (*process, error) {
	log, err := os.CreateTemp(s.dir, "log")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &process{cmd, abort, make(chan struct{})}
	go func() {
		_ = cmd.Wait() // its log says why
		close(p.exited)
	}()
	s.processes = append(s.processes, p)
	for deadline := time.After(2 * time.Minute); ; {
		if err = ready(); err == nil {
			return p, nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
			continue
		case <-p.exited:
		case <-deadline:
		}
		text, _ := os.ReadFile(log.Name())
		return nil, errors.Join(err, fmt.Errorf("%s did not start:\n%s", cmd.Path, text))
	}
}

func (p *process) stop(signal syscall.Signal) {
	_ = p.Process.Signal(signal) // it may have exited
	<-p.exited
}

func listens(port int) func() error {
	return func() error {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err == nil {
			conn.Close()
		}
		return err
	}
}
