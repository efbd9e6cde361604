package disk

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/novaplan/novaplan/spec"
)

// maxRedirects is the default of package http.
const maxRedirects = 10

var errPlainRedirect = errors.New("its server redirects to plain http, where nothing verifies what comes")

// keepingTLS returns the store for a request whose answer no checksum covers. If the URL itself is safe from others on
// the network, it follows no redirect to one that isn't.
func (s *Store) keepingTLS(advice string) *Store {
	own, client := *s, *s.opts.Client
	client.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		if spec.IsPlainURL(next.URL.String()) && !spec.IsPlainURL(via[0].URL.String()) {
			return fmt.Errorf("%w. %s", errPlainRedirect, advice)
		}
		if len(via) >= maxRedirects {
			return fmt.Errorf("stopped after %d redirects", maxRedirects)
		}
		return nil
	}
	own.opts.Client = &client
	return &own
}
