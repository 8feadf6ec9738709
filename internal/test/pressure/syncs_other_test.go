// SPDX-License-Identifier: Apache-2.0

//go:build linux && !amd64

package pressure

import "net/http"

const canDelaySyncs = false

func setSyncDelay(w http.ResponseWriter, r *http.Request) { http.NotFound(w, r) }
