// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/banyan-go/banyan/internal/test/harness"
)

const (
	gateway = "10.77.0.1"
	apiURL  = "https://" + gateway + ":6443"
)

// apiServer is a client of the control plane.
type apiServer struct {
	client *http.Client
	token  string
}

// startServer starts a command line in the work directory. It exits with the drill's PID namespace.
func startServer(work, line string) {
	args := strings.Fields(line)
	must(harness.Command{Args: args, Dir: work, LogFile: filepath.Join(work, "logs", args[0])}.Start())
}

// startControlPlane creates the network, and starts etcd, the API server, the scheduler and the controllers that a
// StatefulSet needs.
func startControlPlane(work string) *apiServer {
	shell(work, `mkdir -p /run/netns etcd logs exec; mount -t tmpfs none /run/netns; mount -t tmpfs none etcd
		ip link set lo up; ip link add br0 address 02:00:00:00:00:01 type bridge; ip addr add `+gateway+`/16 dev br0; ip link set br0 up`)
	api := &apiServer{token: rand.Text()}
	write := func(name string, data []byte) { check(os.WriteFile(filepath.Join(work, name), data, 0o600)) }
	key := x509.MarshalPKCS1PrivateKey(must(rsa.GenerateKey(rand.Reader, 2048)))
	write("accounts.key", pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: key}))
	write("tokens.csv", []byte(api.token+",admin,admin,system:masters\n"))
	startServer(work, "etcd --data-dir etcd/data")
	startServer(work, `kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --advertise-address `+gateway+`
		--watch-cache=false --token-auth-file tokens.csv --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/16
		--service-account-issuer https://kubernetes.default.svc --service-account-key-file accounts.key
		--service-account-signing-key-file accounts.key`)
	await("the API server", func() error {
		roots := x509.NewCertPool()
		certificate, _ := os.ReadFile(filepath.Join(work, "certs", "apiserver.crt")) // it appears soon
		roots.AppendCertsFromPEM(certificate)
		api.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
		_, err := api.do("GET", "/readyz", "")
		return err
	})
	check(os.Setenv("KUBECONFIG", filepath.Join(work, "kubeconfig")))
	check(os.Setenv("KUBECACHEDIR", filepath.Join(work, "cache")))
	shell(work, `kubectl config set-cluster drill --server `+apiURL+` --certificate-authority certs/apiserver.crt
		kubectl config set-credentials admin --token `+api.token+`
		kubectl config set-context drill --cluster drill --user admin; kubectl config use-context drill
		kubectl label namespace default pod-security.kubernetes.io/enforce=restricted`)
	const options = " --kubeconfig kubeconfig --leader-elect=false --secure-port 0 "
	startServer(work, "kube-scheduler"+options)
	startServer(work, "kube-controller-manager"+options+"--use-service-account-credentials --controllers "+
		"statefulset,disruption,garbagecollector,serviceaccount,pvc-protection,persistentvolume-binder,nodelifecycle")
	await("the controllers", func() error {
		_, err := api.do("GET", namespace+"serviceaccounts/default", "")
		return err
	})
	return api
}

const namespace = "/api/v1/namespaces/default/"

func (a *apiServer) do(method, path, body string) ([]byte, error) {
	r := must(http.NewRequest(method, apiURL+path, strings.NewReader(body)))
	r.Header.Set("Authorization", "Bearer "+a.token)
	r.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		r.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	response, err := a.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s", method, path, bytes.TrimSpace(data))
	}
	return data, err
}

func get[T any](a *apiServer, resource string) (v T, err error) {
	data, err := a.do("GET", namespace+resource, "")
	if err == nil {
		err = json.Unmarshal(data, &v)
	}
	return v, err
}

// The parts of the API's objects that the drill reads.
type (
	metadata struct {
		Name, UID, DeletionTimestamp string
		Annotations                  map[string]string
	}
	claimObject struct {
		Metadata metadata
		Spec     struct{ VolumeName string }
	}
	secretObject struct{ Data map[string][]byte }
	podObject    struct {
		Metadata metadata
		Spec     struct {
			NodeName, Subdomain           string
			TerminationGracePeriodSeconds int
			SecurityContext               struct{ RunAsUser, RunAsGroup, FSGroup int }
			Containers                    []container
		}
	}
	container struct {
		Image   string
		EnvFrom []struct{ SecretRef struct{ Name string } }
		Env     []struct {
			Name, Value string
			ValueFrom   struct{ FieldRef struct{ FieldPath string } }
		}
		Ports []struct {
			Name          string
			ContainerPort int
		}
		ReadinessProbe, LivenessProbe probe
		Lifecycle                     struct {
			PreStop struct{ Sleep struct{ Seconds int } }
		}
	}
	probe struct {
		HTTPGet                                         struct{ Path, Port string }
		PeriodSeconds, TimeoutSeconds, FailureThreshold int
	}
)
