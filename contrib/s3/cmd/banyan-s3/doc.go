// SPDX-License-Identifier: Apache-2.0

// Command banyan-s3 reads and writes the objects of backups in S3. The banyan command runs it from PATH for s3:// URLs.
//
//	banyan-s3 list URL       prints one backup.Object per line, as JSON
//	banyan-s3 get URL NAME   writes an object to standard output
//	banyan-s3 put URL NAME   stores standard input as an object
//
// After an error it exits with status 1, and its output may be incomplete. Package s3 documents URLs and credentials.
package main
