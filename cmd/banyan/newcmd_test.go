// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/service"
)

// What "banyan new" writes builds, and its test kills a node.
func TestNew(t *testing.T) {
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	run := func(args ...string) (string, error) {
		var out bytes.Buffer
		c := root()
		c.SetArgs(append([]string{"new", "--source", source}, args...))
		c.SetOut(&out)
		err := c.Execute()
		return out.String(), err
	}
	if _, err := run("My Shop"); exitCode(err) != 2 || !strings.Contains(err.Error(), "beginning with a letter") {
		t.Error(err)
	}
	if _, err := run("shop-"); exitCode(err) != 2 {
		t.Error("Kubernetes takes no name that ends with -: ", err)
	}
	out, err := run("shop")
	if err != nil || !strings.Contains(out, filepath.Join("shop", "main.go")) {
		t.Fatal(out, err)
	}
	if text, err := os.ReadFile("shop/go.mod"); err != nil || !strings.HasPrefix(string(text), "module example/shop\n") {
		t.Errorf("a service called image or log would hide a package of Go: %s", text)
	}
	if _, err := run("shop"); exitCode(err) != 1 {
		t.Error("it writes into a folder that is there: ", err)
	}
	for _, f := range []string{"go.mod", "deploy/shop.service", "deploy/kubernetes.yaml", "Dockerfile", ".dockerignore"} {
		text, err := os.ReadFile(filepath.Join("shop", f))
		if err != nil || bytes.Contains(text, []byte("<<")) || !bytes.Contains(text, []byte("shop")) {
			t.Errorf("%s: %v\n%s", f, err, text)
		}
	}
	for _, f := range []string{"deploy/kubernetes.yaml", "deploy/shop.service", "Dockerfile"} {
		t.Run(f, func(t *testing.T) { settingsExist(t, "shop/"+f) })
	}
	const machine = "{ name: BANYAN_MACHINE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }"
	if text, err := os.ReadFile("shop/deploy/kubernetes.yaml"); !bytes.Contains(text, []byte(machine)) {
		t.Errorf("the manifest does not pass the machine's name: %v\n%s", err, text)
	}
	if out, err := run("store", "--postgres"); err != nil || strings.Contains(out, "rollout-policy") {
		t.Fatal(out, err)
	}
	manifest, err := os.ReadFile("store/deploy/kubernetes.yaml")
	if text := string(manifest); !strings.Contains(text, "kind: Deployment") || !strings.Contains(text, "BANYAN_POSTGRES") ||
		strings.Contains(text, "/data") || strings.Contains(text, "BANYAN_NODES") || strings.Contains(text, "replicas:") {
		t.Errorf("%v\n%s", err, text)
	}
	needs.Time(t)
	harness.Run(t, harness.Cmd("go", "-C", "store", "vet", "-mod=mod", "./..."))
	for _, args := range [][]string{{"mod", "tidy"}, {"vet", "./...", "tool"}, {"test", "./..."}} {
		harness.Run(t, harness.Command{Args: append([]string{"go"}, args...), Dir: "shop"})
	}
}

// A clone is known as one, also with the ends of lines that git writes on Windows.
func TestIsSource(t *testing.T) {
	for text, want := range map[string]bool{
		"module github.com/banyan-go/banyan\n\ngo 1.27\n":       true,
		"module github.com/banyan-go/banyan\r\n\r\ngo 1.27\r\n": true,
		"module github.com/banyan-go/banyan/bench\n":            false,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "go.mod"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if isSource(dir) != want {
			t.Errorf("%q: want %v", text, want)
		}
	}
}

// settingsExist reads the variables in a manifest, and has a service take them.
func settingsExist(t *testing.T, manifest string) {
	t.Helper()
	text, err := os.ReadFile(manifest)
	if err != nil {
		t.Fatal(err)
	}
	out, err := os.Create(filepath.Join(t.TempDir(), "config"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	stdout := os.Stdout
	os.Stdout = out
	defer func() { os.Stdout = stdout }()
	args := []string{"-print-config"}
	variables := regexp.MustCompile(`\b(BANYAN_[A-Z_]+)(?:=|,?\s+value: ")([^\s,"]+)`).FindAllStringSubmatch(string(text), -1)
	if len(variables) < 4 {
		t.Errorf("%s has no settings", manifest)
	}
	for _, m := range variables {
		t.Setenv(m[1], m[2])
	}
	if os.Getenv("BANYAN_COOKIE_FILE") != "" { // the secret is not mounted here
		cookie := filepath.Join(t.TempDir(), "cookie")
		if err := os.WriteFile(cookie, []byte("a-secret-of-this-test"), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("BANYAN_COOKIE_FILE", cookie)
	}
	if err := service.Run(t.Context(), "shop", args); err != nil {
		t.Errorf("%s: %v", manifest, err)
	}
	shown, err := os.ReadFile(out.Name())
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range variables {
		if !strings.Contains(string(shown), " "+m[1]+"\n") {
			t.Errorf("%s: the service has no setting %s", manifest, m[1])
		}
	}
}
