// SPDX-License-Identifier: Apache-2.0

package archive

// Service is what a three-node service of a release stored. Its archive has the data directories in "service", a
// backup, and the same data as a dump of PostgreSQL in "postgres.sql".
type Service struct {
	// Name is the directory in internal/test/released/testdata that has the archive, and the program that wrote it and
	// checks it.
	Name    string
	Archive string
	Backup  string // a file in the archive, or a directory with increments
}

// Services lists the stored services, oldest first. The comment of each program says what it has stored.
var Services = []Service{
	{"ledger", "stores-f29c4384.tgz", "service.backup"},
	{"club", "stores-00f144bd.tgz", "service.backups"},
	{"forum", "stores-cf9841e8.tgz", "service.backups"},
	{"garage", "stores-47d429b8.tgz", "service.backups"},
	{"depot", "stores-116a1a9d.tgz", "service.backups"},
}
