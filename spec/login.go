package spec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// loginPattern matches the userinfo of a URL: a user and password, or a token. The whole userinfo is treated as a
// secret.
var loginPattern = lazy.Regexp(`(?i)(https?://)[^/?#\s"]*@`)

// WithoutLogins returns a text without the logins of the http and https URLs in it.
func WithoutLogins(text string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	return loginPattern().ReplaceAllString(text, "$1")
}

// SetURL sets the URL from which the image is fetched. If the URL has a login, it is stored in SecretURL, and Location
// gets the URL without the login.
func (i *Image) SetURL(url string) {
	i.Location, i.SecretURL = WithoutLogins(url), (Secret{})
	if i.Location != url {
		i.SecretURL = NewSecret(url)
	}
}

// URL returns the URL from which to fetch the image, including its login. The open function decrypts a sealed secret
// and may be nil if nothing is sealed.
//
// A secret is refused unless it equals Location plus a login. Otherwise anyone allowed to submit a spec could have any
// sealed text sent to a server of their choice.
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

// HasLogins reports whether the URL of any image or volume is a secret.
func (s *Spec) HasLogins() bool {
	return slices.ContainsFunc(s.Files(), func(i Image) bool { return !i.SecretURL.IsZero() })
}

// InlineLogins moves unsealed logins back into Location, for a server without a secrets key.
func (s *Spec) InlineLogins() {
	inline := func(i *Image) bool {
		url, plain := i.SecretURL.Plain()
		if plain {
			i.Location, i.SecretURL = url, Secret{}
		}
		return plain
	}
	s.Images = copyOnEdit(s.Images, inline)
	s.EditVolumeFiles(inline)
}
