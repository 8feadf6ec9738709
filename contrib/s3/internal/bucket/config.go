// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// config is what a URL and the environment specify.
type config struct {
	bucket     string
	prefix     string // empty, or ends with a slash
	endpoint   *url.URL
	region     string
	addressing string // "path", "virtual", or empty
	timeout    time.Duration
	attempts   int
	partSize   int64
}

const amazonHost = "s3.amazonaws.com"

var (
	bucketName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{1,61}[A-Za-z0-9]$`)
	// virtualHost matches the endpoints of Amazon, Google and Alibaba, and not a server that merely runs at Amazon.
	virtualHost = regexp.MustCompile(`(^|\.)(s3([.-][\w.-]+)?\.amazonaws\.com(\.cn)?|storage\.googleapis\.com|aliyuncs\.com)$`)
)

func (c config) pathStyle() bool {
	if c.addressing != "" {
		return c.addressing == "path"
	}
	host := c.endpoint.Hostname()
	return !virtualHost.MatchString(host) || strings.Contains(host, ".elb.")
}

func regionFromEnv() string { return cmp.Or(env("AWS_REGION"), env("AWS_DEFAULT_REGION")) }

func env(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// checkVariables fails for a setting that would be ignored, which could select another server or identity.
func checkVariables() error {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if rest, ok := strings.CutPrefix(name, "\ufeffAWS_"); ok {
			return fmt.Errorf("the name of AWS_%s begins with a byte order mark: "+
				"save the file of variables as UTF-8 without one", rest)
		}
	}
	return nil
}

// parse never repeats a value in an error, because it may be a misplaced secret.
func parse(location string) (config, error) {
	c := config{region: regionFromEnv(), timeout: 30 * time.Second, attempts: 6, partSize: defaultPartSize}
	if err := checkVariables(); err != nil {
		return c, err
	}
	u, err := url.Parse(strings.TrimSpace(location))
	switch {
	case err != nil || u.Scheme != "s3" || u.Host == "" || u.Fragment != "":
		return c, errors.New("invalid URL: want s3://BUCKET/PREFIX")
	case u.User != nil:
		return c, errors.New("the URL contains credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead")
	case u.Port() != "" || !bucketName.MatchString(u.Host) || net.ParseIP(u.Host) != nil:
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
		err = c.set("endpoint", cmp.Or(env("AWS_ENDPOINT_URL_S3"), env("AWS_ENDPOINT_URL"), "https://"+amazonHost))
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
		c.addressing = value
		if value != "path" && value != "virtual" {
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
		c.partSize = int64(n) << 20
	default:
		return fmt.Errorf("unknown option %q: want endpoint, region, addressing, timeout, attempts or part-size", name)
	}
	return nil
}
