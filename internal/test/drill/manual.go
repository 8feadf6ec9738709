// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"log"
	"regexp"
	"strings"
)

// manual is the text of docs/deployment.md and docs/operations.md.
type manual string

// commands returns the first block of commands under a heading.
func (m manual) commands(heading string) string {
	_, section, _ := strings.Cut(string(m), "\n### "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	_, block, ok := strings.Cut(section, "```sh\n")
	if !ok {
		log.Fatalf("the manual has no commands under %q", heading)
	}
	block, _, _ = strings.Cut(block, "```")
	return block
}

// firewall returns nftables rules that open the ports in the manual's table.
func (m manual) firewall() string {
	rules := "iif lo accept; ct state established,related accept;"
	for _, row := range regexp.MustCompile(`(?m)^\| (\d+) \| (TCP|TCP, UDP) \|`).FindAllStringSubmatch(string(m), -1) {
		for protocol := range strings.SplitSeq(strings.ToLower(row[2]), ", ") {
			rules += fmt.Sprintf(" %s dport %s accept;", protocol, row[1])
		}
	}
	return "table inet pod { chain input { type filter hook input priority 0; policy drop; " + rules + " }; }"
}
