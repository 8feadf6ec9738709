// SPDX-License-Identifier: Apache-2.0

package pg

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
)

// OTP 29 has version 1 of the protocol, and marks version 0 for removal:
//
//	{discover, Scope, Version}
//	{local_data, Scope, Version, #{Group => Pids}}    as a cast, in place of sync
//	{update, Scope, [{Group, Added, Removed}]}        in place of join and leave
//
// Older scopes crash at these. So a scope is sought with version 0, and gets version 1 once it has announced that.
const (
	atomLocalData = etf.Atom("local_data")
	atomUpdate    = etf.Atom("update")
)

// change is one element of an update.
type change struct {
	group          any
	added, removed []banyan.PID
}

// inVersion returns a message of version 0 as the peer takes it.
func (p *peer) inVersion(message any) any {
	if p == nil || !p.v1 {
		return message
	}
	t := message.(etf.Tuple)
	asList := func(pids any) any {
		list, _ := pidsOf(pids)
		return pidList(list)
	}
	switch t[0] {
	case atomDiscover:
		return etf.Tuple{atomDiscover, t[1], 1}
	case atomJoin:
		return etf.Tuple{atomUpdate, t[1], etf.List{etf.Tuple{t[2], asList(t[3]), etf.List{}}}}
	case atomLeave:
		var changes etf.List
		for _, group := range t[3].(etf.List) {
			changes = append(changes, etf.Tuple{group, etf.List{}, asList(t[2])})
		}
		return etf.Tuple{atomUpdate, t[1], changes}
	}
	groups := etf.Map{}
	for _, g := range t[2].(etf.List) {
		groups = append(groups, etf.Pair{Key: g.(etf.Tuple)[0], Value: g.(etf.Tuple)[1]})
	}
	return etf.Tuple{atomLocalData, t[1], 1, groups}
}

func parseUpdate(term any) (changes []change, ok bool) {
	list, ok := term.(etf.List)
	for _, e := range list {
		t, _ := e.(etf.Tuple)
		if len(t) != 3 {
			return nil, false
		}
		added, addedOK := pidsOf(t[1])
		removed, removedOK := pidsOf(t[2])
		if !addedOK || !removedOK {
			return nil, false
		}
		changes = append(changes, change{t[0], added, removed})
	}
	return changes, ok
}

func parseLocalData(t etf.Tuple) (h heard, ok bool) {
	groups, isMap := t[3].(etf.Map)
	h.what = atomSync
	h.peer, ok = t[1].(banyan.PID)
	if !ok || !isMap {
		return h, false
	}
	for _, g := range groups {
		pids, ok := pidsOf(g.Value)
		if !ok {
			return h, false
		}
		h.sync = append(h.sync, announced{g.Key, pids})
	}
	return h, true
}
