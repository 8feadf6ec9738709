// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

func main() {
	log.SetFlags(log.Ltime)
	dir := flag.String("inside", "", "the work `directory`; set when the drill runs itself in its namespaces")
	flag.Parse()
	if *dir != "" {
		drill(*dir)
		return
	}
	work := must(os.MkdirTemp("", "drill"))
	buildImage(work)
	inner := exec.Command("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		must(os.Executable()), "-inside", work)
	inner.Stdout, inner.Stderr = os.Stdout, os.Stderr
	if err := inner.Run(); err != nil {
		log.Fatalf("FAIL: %v; the logs are in %s", err, work)
	}
	check(os.RemoveAll(work))
	log.Print("PASS")
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// shell runs a script in a directory, and returns its output.
func shell(dir, script string) string {
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		log.Fatalf("%s\n%s%v", script, out, err)
	}
	return string(out)
}

// await polls until done returns nil.
func await(what string, done func() error) {
	for began := time.Now(); ; <-time.After(250 * time.Millisecond) {
		err := done()
		if err == nil {
			return
		}
		if time.Since(began) > 3*time.Minute {
			log.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

func unless(ok bool, text string) error {
	if ok {
		return nil
	}
	return errors.New(text)
}

// buildImage generates the service, and runs the go commands of its Dockerfile.
func buildImage(work string) {
	source := must(os.Getwd())
	log.Print("building the image")
	shell(source, fmt.Sprintf("go build -o %q ./cmd/banyan", filepath.Join(work, "banyan")))
	shell(work, fmt.Sprintf("./banyan new shop --source %q && cd shop && go mod tidy && go mod vendor", source))
	project := filepath.Join(work, "shop")
	for _, m := range regexp.MustCompile(`(?m)^RUN (go build [^&\n]*)`).FindAllStringSubmatch(dockerfile(work), -1) {
		shell(project, "CGO_ENABLED=0 "+strings.ReplaceAll(m[1], "/out/", "../image/"))
	}
}

func dockerfile(work string) string {
	return string(must(os.ReadFile(filepath.Join(work, "shop", "Dockerfile"))))
}

// imageEnv returns the variables of the Dockerfile's last stage.
func imageEnv(work string) (env []string) {
	text := dockerfile(work)
	for _, m := range regexp.MustCompile(`(?m)^ENV (.*)`).FindAllStringSubmatch(text[strings.LastIndex(text, "\nFROM "):], -1) {
		env = append(env, strings.Fields(m[1])...)
	}
	return env
}
