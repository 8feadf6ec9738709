// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

var errChanged = errors.New("cannot resume the download: the object was replaced, or the server does not support ranges")

// download reads an object, and requests the rest of it after an error, which the SDK does not. Close may interrupt
// Read.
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
	if err := d.request(); err != nil {
		d.cancel()
		return nil, s.explain("get", name, err)
	}
	return d, nil
}

func (d *download) request() error {
	client, err := d.store.client(d.ctx)
	if err != nil {
		return err
	}
	input := &s3.GetObjectInput{Bucket: &d.store.bucket, Key: new(d.store.prefix + d.name)}
	if d.offset > 0 {
		input.Range = new(fmt.Sprintf("bytes=%d-", d.offset))
	}
	object, err := client.GetObject(d.ctx, input)
	if err != nil {
		return err
	}
	etag := aws.ToString(object.ETag)
	continues := strings.HasPrefix(aws.ToString(object.ContentRange), fmt.Sprintf("bytes %d-", d.offset))
	if d.offset > 0 && (etag != d.etag || !continues) {
		return errors.Join(errChanged, object.Body.Close())
	}
	d.body, d.etag = object.Body, etag
	return nil
}

func (d *download) Read(p []byte) (int, error) {
	for attempt := 1; ; attempt++ {
		if d.body == nil {
			if err := d.request(); err != nil {
				return 0, d.store.explain("get", d.name, err)
			}
		}
		n, err := d.body.Read(p)
		if err == nil || err == io.EOF {
			d.offset += int64(n)
			return n, err
		}
		_ = d.body.Close() // it has failed already
		d.body = nil
		if attempt == d.store.attempts {
			return 0, d.store.explain("get", d.name, err)
		}
	}
}

func (d *download) Close() error {
	d.cancel()
	return nil
}
