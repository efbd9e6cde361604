package spec

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A login is what stands before the @ of a URL: a user and a password, or a token alone. All of it is a secret.
var login = regexp.MustCompile(`(?i)(https?://)[^/?#\s"]*@`)

// WithoutLogins returns a text without the logins of the http and https URLs in it.
func WithoutLogins(text string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	return login.ReplaceAllString(text, "$1")
}

// SetURL sets where the image is fetched from. A URL with a login becomes a secret, and Location has the rest of it.
func (i *Image) SetURL(url string) {
	if i.Location, i.SecretURL = WithoutLogins(url), (Secret{}); i.Location != url {
		i.SecretURL = NewSecret(url)
	}
}

// URL returns the address to fetch the image from, with its login. open returns the text of a sealed secret, and may
// be nil where nothing is sealed. A secret that isn't Location with a login is refused: else whoever may send a spec
// could have any sealed text sent to a server of their choice.
func (i *Image) URL(open func(Secret) (string, error)) (string, error) {
	if i.SecretURL.IsZero() {
		return i.Location, nil
	}
	url, plain := i.SecretURL.Plain()
	if !plain && open == nil {
		return "", fmt.Errorf("the login of %s is sealed, and there is no key here", i.Address)
	}
	if !plain {
		var err error
		if url, err = open(i.SecretURL); err != nil {
			return "", fmt.Errorf("the login of %s: %w", i.Address, err)
		}
	}
	if WithoutLogins(url) != i.Location {
		return "", fmt.Errorf("the login of %s is for another address than its source", i.Address)
	}
	return url, nil
}

// HasLogins reports whether the URL of any image is a secret.
func (s *Spec) HasLogins() bool {
	return slices.ContainsFunc(s.Images, func(i Image) bool { return !i.SecretURL.IsZero() })
}

// InlineLogins puts logins that aren't sealed yet back into Location, where controllers of older versions want them.
func (s *Spec) InlineLogins() {
	s.Images = rewritten(s.Images, func(i *Image) bool {
		url, plain := i.SecretURL.Plain()
		if plain {
			i.Location, i.SecretURL = url, Secret{}
		}
		return plain
	})
}
