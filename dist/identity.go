// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"fmt"
	"slices"
	"strings"
)

// Identity implements audit.Connection.
func (l *link) Identity() (address, subject string) {
	if l.via != "" {
		address = "via " + string(l.via)
	} else if a := l.conn.RemoteAddr(); a != nil {
		address = a.String()
	}
	conn, ok := l.conn.(*tlsConn)
	if !ok {
		return address, ""
	}
	state := conn.ConnectionState()
	if len(state.VerifiedChains) == 0 {
		return address, ""
	}
	cert := state.PeerCertificates[0]
	subject = cert.Subject.String()
	if subject == "" {
		names := slices.Concat(cert.EmailAddresses, cert.DNSNames)
		for _, uri := range cert.URIs {
			names = append(names, uri.String())
		}
		subject = strings.Join(names, ",")
	}
	return address, strings.TrimSpace(fmt.Sprintf("%s serial=%X", subject, cert.SerialNumber))
}
