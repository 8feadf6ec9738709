// SPDX-License-Identifier: Apache-2.0

package supervisor

import "github.com/banyan-go/banyan/internal/restart"

// coreHandle is a childCore. It keeps that generic type out of the packages that import this one (ADR 066).
type coreHandle interface{ isCore() }

type childCore struct{ core *restart.Core[*child] }

func (childCore) isCore() {}

func coreOf(s *Server) *restart.Core[*child] { return s.core.(childCore).core }
