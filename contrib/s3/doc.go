// SPDX-License-Identifier: Apache-2.0

// Package s3 keeps the backups of a service in Amazon S3 or compatible object storage. Pass [Backups] to service.Main,
// and give -backup-dir, -restore or -check-state a URL:
//
//	s3://BUCKET/PREFIX
//	s3://BUCKET/PREFIX?endpoint=https://minio.internal:9000
//
// The banyan command reads these URLs if the program cmd/banyan-s3 of this module is in PATH.
//
// # Options
//
//	endpoint    the server; by default AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, or Amazon S3
//	region      by default AWS_REGION, AWS_DEFAULT_REGION, or what the server reports
//	addressing  "path" or "virtual"; by default virtual for Amazon, Google and Alibaba, and path for others
//	timeout     how long a request may transfer nothing; by default 30s
//	attempts    how often a request is tried, with exponential backoff; by default 6
//
// AWS_CA_BUNDLE names a file with the trusted certificates. HTTPS_PROXY applies.
//
// # Credentials
//
// The first of these is used: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, with AWS_SESSION_TOKEN; the profile
// AWS_PROFILE in the shared credentials file; a web identity or container role; the role of the EC2 instance, unless
// AWS_EC2_METADATA_DISABLED is true. A service needs s3:ListBucket, s3:GetObject, s3:PutObject, s3:DeleteObject and
// s3:AbortMultipartUpload. The banyan command needs the first two, and s3:PutObject for "backup retire".
//
// # The bucket
//
// The bucket must exist. Give it a lifecycle rule that aborts incomplete multipart uploads, which a node leaves when
// it crashes. If the bucket keeps versions, expire those too: retention deletes only the current one.
//
// An upload holds one part in memory. Parts have 8 MiB, and 8 MiB more after every 1,000, which limits a compressed
// backup to 429 GiB. The server checks the checksum of each part. An interrupted download resumes where it stopped.
package s3
