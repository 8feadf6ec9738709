// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"context"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/banyan-go/banyan/backup"
)

type store struct {
	config
	client *minio.Core
}

// Open checks a URL and returns its store. It does not use the network.
func Open(url string) (backup.Store, error) {
	c, err := parse(url)
	if err != nil {
		return nil, err
	}
	transport, err := newTransport(c.timeout)
	if err != nil {
		return nil, err
	}
	client, err := minio.NewCore(c.endpoint.Host, &minio.Options{Secure: c.endpoint.Scheme == "https", Region: c.region,
		BucketLookup: c.addressing, Creds: credentials.New(&chain{}), Transport: transport, MaxRetries: 1})
	if err != nil {
		return nil, err
	}
	return &store{c, client}, nil
}

func (s *store) List(ctx context.Context, after string) (list []backup.Object, _ error) {
	options := minio.ListObjectsOptions{Prefix: s.prefix}
	if after != "" {
		options.StartAfter = s.prefix + after
	}
	err := s.retry(ctx, func() error {
		list = nil
		for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
			if o.Err != nil {
				return o.Err
			}
			if name := strings.TrimPrefix(o.Key, s.prefix); name > after && !strings.Contains(name, "/") {
				list = append(list, backup.Object{Name: name, Size: o.Size, Modified: o.LastModified})
			}
		}
		return ctx.Err() // the iterator may stop without reporting it
	})
	if err != nil {
		return nil, s.explain("list", "", err)
	}
	return list, nil
}

func (s *store) Delete(ctx context.Context, name string) error {
	err := s.retry(ctx, func() error { return s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}) })
	if minio.ToErrorResponse(err).Code == "NoSuchKey" {
		return nil
	}
	return s.explain("delete", name, err)
}
