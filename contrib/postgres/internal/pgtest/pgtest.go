// SPDX-License-Identifier: Apache-2.0

package pgtest

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// Server is a real PostgreSQL in a folder of its own.
type Server struct {
	t        *testing.T
	bin, dir string
	port     int
	as       *syscall.Credential // it refuses to run as root
	URL      string
	Careful  bool // it waits for the disk, from the next Start on
}

// New starts one, which stops at the end of the test.
func New(t *testing.T) *Server {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // Debian keeps it out of PATH
	name := "initdb"
	if len(found) > 0 {
		name = found[len(found)-1]
	}
	needs.Program(t, "postgresql", name)
	if path, err := exec.LookPath(name); err == nil {
		name = path
	}
	s := &Server{t: t, bin: filepath.Dir(name), port: erltest.FreePort(t)}
	var err error
	if s.dir, err = os.MkdirTemp("", "postgres"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(s.dir) })
	if os.Geteuid() == 0 {
		u, err := user.Lookup("postgres")
		if err != nil {
			t.Fatal(err)
		}
		uid, _ := strconv.Atoi(u.Uid)
		gid, _ := strconv.Atoi(u.Gid)
		s.as = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		if err := os.Chown(s.dir, uid, gid); err != nil {
			t.Fatal(err)
		}
	}
	s.run("initdb", "-D", s.dir+"/data", "-U", "test", "-A", "trust", "--no-sync")
	s.Start()
	t.Cleanup(s.Stop)
	s.URL = fmt.Sprintf("postgres://test@127.0.0.1:%d/postgres?sslmode=disable", s.port)
	return s
}

func (s *Server) run(program string, args ...string) {
	s.t.Helper()
	cmd := exec.Command(filepath.Join(s.bin, program), args...)
	cmd.Dir = s.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.as}
	out, err := os.CreateTemp("", "postgres-log") // a pipe would stay open with the server
	if err != nil {
		s.t.Fatal(err)
	}
	defer os.Remove(out.Name())
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Run(); err != nil {
		text, _ := os.ReadFile(out.Name())
		s.t.Fatalf("%s: %v\n%s", program, err, text)
	}
}

// Start starts it again.
func (s *Server) Start() {
	options := fmt.Sprintf("-p %d -h 127.0.0.1 -k %s", s.port, s.dir)
	if !s.Careful {
		options += " -F"
	}
	s.run("pg_ctl", "-D", s.dir+"/data", "-w", "-o", options, "-l", s.dir+"/log", "start")
}

// Stop ends it at once.
func (s *Server) Stop() { s.run("pg_ctl", "-D", s.dir+"/data", "-w", "-m", "immediate", "stop") }
