// Package peers validates the --api-peers flag of the demos.
package peers

import (
	"errors"
	"fmt"
	"net/url"
)

// Check reports the values that are not base URLs.
func Check(peers []string) error {
	var errs []error
	for _, p := range peers {
		u, err := url.Parse(p)
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.Scheme+"://"+u.Host != p {
			errs = append(errs, fmt.Errorf("--api-peers: %.100q must be http://host:port or https://host:port, without a path", p))
		}
	}
	return errors.Join(errs...)
}
