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
//	part-size   the size of the parts of an upload, from 5MiB to 1024MiB; by default 44MiB
//
// Without an endpoint, requests go to s3.dualstack.REGION.amazonaws.com, which also has IPv6 addresses.
// AWS_CA_BUNDLE names a file with the trusted certificates. HTTPS_PROXY applies.
//
// # Credentials
//
// The first of these that is configured is used, and its failure is an error:
//
//  1. AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, with AWS_SESSION_TOKEN.
//  2. The profile that AWS_PROFILE or AWS_DEFAULT_PROFILE names, or else the default profile if it has credentials.
//  3. A web identity or container role.
//  4. The role of the EC2 instance, unless AWS_EC2_METADATA_DISABLED is true.
//
// The AWS SDK for Go reads the profile, which can have access keys, a credential_process, an SSO login or a role to
// assume. Save its files as UTF-8 without a byte order mark. AWS_WEB_IDENTITY_TOKEN_FILE overrides a default profile
// that has role_arn or login_session. The region and endpoint_url of a profile are not used for the bucket.
//
// A service needs s3:ListBucket, s3:GetObject, s3:PutObject, s3:DeleteObject and s3:AbortMultipartUpload. The banyan
// command needs the first two, and s3:PutObject for "backup retire".
//
// # The bucket
//
// The bucket must exist. Give it a lifecycle rule that aborts incomplete multipart uploads, which a node leaves when
// it crashes. If the bucket keeps versions, expire those too: retention deletes only the current one.
//
// An upload holds up to three parts in memory, and has up to 10,000 parts of equal size. So by default, a compressed
// backup can have 429 GiB. Raise part-size for more, or if the provider allows fewer parts. Lower it to save memory.
// The server checks the checksum of each part. An interrupted download resumes where it stopped. A response that has
// the status 200 but is incomplete, or is an error or the page of a proxy, is retried and then fails the operation.
package s3
