// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// config is what a URL and the environment specify.
type config struct {
	bucket     string
	prefix     string // empty, or ends with a slash
	endpoint   *url.URL
	region     string
	addressing minio.BucketLookupType
	timeout    time.Duration
	attempts   int
	partSize   int
}

func env(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// parse never repeats a value in an error, because it may be a misplaced secret.
func parse(location string) (config, error) {
	c := config{region: cmp.Or(env("AWS_REGION"), env("AWS_DEFAULT_REGION")), timeout: 30 * time.Second, attempts: 6,
		partSize: defaultPartSize}
	u, err := url.Parse(strings.TrimSpace(location))
	switch {
	case err != nil || u.Scheme != "s3" || u.Host == "" || u.Fragment != "":
		return c, errors.New("invalid URL: want s3://BUCKET/PREFIX")
	case u.User != nil:
		return c, errors.New("the URL contains credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead")
	case u.Port() != "" || s3utils.CheckValidBucketName(u.Host) != nil:
		return c, errors.New("invalid bucket name: want s3://BUCKET/PREFIX, with a server as ?endpoint=https://HOST:PORT")
	case strings.Contains(u.Path, "&"):
		return c, errors.New(`the prefix contains "&": options begin with "?"`)
	}
	c.bucket, c.prefix = u.Host, strings.TrimLeft(path.Clean("/"+u.Path)+"/", "/")
	options, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return c, errors.New("invalid options: want ?NAME=VALUE&NAME=VALUE")
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		values := options[name]
		if len(values) != 1 || values[0] == "" {
			return c, fmt.Errorf("option %q needs exactly one value", name)
		}
		if err := c.set(name, values[0]); err != nil {
			return c, err
		}
	}
	if c.endpoint == nil {
		err = c.set("endpoint", cmp.Or(env("AWS_ENDPOINT_URL_S3"), env("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	}
	return c, err
}

func (c *config) set(name, value string) (err error) {
	switch name {
	case "endpoint":
		u, err := url.Parse(strings.TrimSuffix(value, "/"))
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.String() != u.Scheme+"://"+u.Host {
			return errors.New("invalid endpoint in the URL or AWS_ENDPOINT_URL: want https://HOST or http://HOST:PORT")
		}
		c.endpoint = u
	case "region":
		c.region = value
		if strings.ContainsAny(value, "?=/, ") {
			return errors.New(`invalid region: separate options with "&"`)
		}
	case "addressing":
		switch value {
		case "path":
			c.addressing = minio.BucketLookupPath
		case "virtual":
			c.addressing = minio.BucketLookupDNS
		default:
			return errors.New(`invalid addressing: want "path" or "virtual"`)
		}
	case "timeout":
		c.timeout, err = time.ParseDuration(value)
		if err != nil || c.timeout <= 0 {
			return errors.New("invalid timeout: want a duration such as 30s")
		}
	case "attempts":
		c.attempts, err = strconv.Atoi(value)
		if err != nil || c.attempts < 1 {
			return errors.New("invalid attempts: want 1 or more")
		}
	case "part-size":
		number, ok := strings.CutSuffix(value, "MiB")
		n, err := strconv.Atoi(number)
		if !ok || err != nil || n < minPartSize>>20 || n > maxPartSize>>20 {
			return fmt.Errorf("invalid part-size: want %dMiB to %dMiB", minPartSize>>20, maxPartSize>>20)
		}
		c.partSize = n << 20
	default:
		return fmt.Errorf("unknown option %q: want endpoint, region, addressing, timeout, attempts or part-size", name)
	}
	return nil
}
