// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/minio/minio-go/v7"
)

var errChanged = errors.New("cannot resume the download: the object was replaced, or the server does not support ranges")

// download reads an object, and requests the rest of it after an error. Close may interrupt Read.
type download struct {
	store  *store
	name   string
	ctx    context.Context
	cancel context.CancelFunc // also releases the connection

	body   io.ReadCloser // nil after an error
	etag   string
	offset int64
}

func (s *store) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{store: s, name: name}
	d.ctx, d.cancel = context.WithCancel(ctx)
	if err := s.retry(d.ctx, d.request); err != nil {
		d.cancel()
		return nil, s.explain("get", name, err)
	}
	return d, nil
}

func (d *download) request() error {
	var options minio.GetObjectOptions
	if d.offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	}
	body, info, header, err := d.store.client.GetObject(d.ctx, d.store.bucket, d.store.prefix+d.name, options)
	if err != nil {
		return err
	}
	if d.offset > 0 && (info.ETag != d.etag || !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", d.offset))) {
		return errors.Join(errChanged, body.Close())
	}
	d.body, d.etag = body, info.ETag
	return nil
}

func (d *download) Read(p []byte) (n int, eof error) {
	err := d.store.retry(d.ctx, func() (err error) {
		if d.body == nil {
			if err := d.request(); err != nil {
				return err
			}
		}
		n, err = d.body.Read(p)
		switch {
		case err == io.EOF:
			eof = err
		case err != nil:
			_ = d.body.Close() // it has failed already
			n, d.body = 0, nil
			return err
		}
		d.offset += int64(n)
		return nil
	})
	if err != nil {
		return 0, d.store.explain("get", d.name, err)
	}
	return n, eof
}

func (d *download) Close() error {
	d.cancel()
	return nil
}
