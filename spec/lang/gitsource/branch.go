package gitsource

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/internal/lazy"
)

// DefaultBranch is the branch that is followed if none is named.
const DefaultBranch = "main"

// Branch is a folder on a branch of a repository. Its setters check what they are given.
type Branch struct {
	url  string // may have a login
	Name string
	Path string // inside the repository, with slashes; "" for its top

	// With either of these, the branch's newest commit must be signed by one of their keys.
	AllowedSigners string // a file in the format of ssh-keygen
	GPGHome        string // a folder with a keyring of GnuPG
}

// protocols are the transports that a URL may use. Git's others run programs that the URL names.
const protocols = "https:ssh:http:git:file"

// maxNameLength limits a URL, a branch and a path, in bytes.
const maxNameLength = 300

var (
	schemePattern = lazy.Regexp(`^[A-Za-z][A-Za-z0-9+.-]*://`)
	// colonPathPattern matches SCHEME://[USER@]HOST:PATH, which mixes a URL with the form of scp.
	colonPathPattern = lazy.Regexp(`^\w+://([\w.-]+@)?[\w.-]+:\d*[^\d/@][^@]*$`)
	scpPattern       = lazy.Regexp(`^(\w[\w.-]*@)?(\w[\w.-]*|\[[0-9A-Fa-f:.]+\]):[^:@-]`)
)

// SetURL accepts a URL, [USER@]HOST:PATH, or a path that is taken from base. Errors don't quote it, since it may have
// a password.
func (b *Branch) SetURL(text, base string) (err error) {
	before, _, hasColon := strings.Cut(text, ":")
	switch {
	case text == "", text[0] == '-', strings.ContainsFunc(text, unicode.IsControl):
		err = errNoURL
	case schemePattern().MatchString(text):
		err = checkURL(text)
	case !hasColon, filepath.IsAbs(text), strings.ContainsAny(before, `/\`):
		if !filepath.IsAbs(text) {
			text, err = filepath.Abs(filepath.Join(base, text))
		}
	case !scpPattern().MatchString(text), strings.Contains(text[len(before):], "@"):
		err = errNoURL
	}
	b.url = text
	if err == nil && len(b.URL()) > maxNameLength {
		err = fmt.Errorf("the URL is longer than %d bytes", maxNameLength)
	}
	if err != nil {
		b.url = ""
	}
	return err
}

var errNoURL = errors.New("want a URL such as https://git.example.org/fleet.git or git@git.example.org:fleet.git, " +
	"or a path")

func checkURL(text string) error {
	u, err := url.Parse(text)
	isMalformed := err != nil || strings.ContainsAny(text, "?#") || u.Scheme != "file" && strings.Contains(u.Path, "@")
	switch {
	case err != nil && colonPathPattern().MatchString(text):
		return errors.New("in a URL, only a port can follow the colon after the host. Write a slash in its place, " +
			"as in ssh://git@git.example.org/ops/fleet.git, or leave ssh:// out")
	case isMalformed && strings.Contains(text, " "):
		return errors.New("the URL has a space; remove it, or write it as %20")
	case isMalformed && !strings.Contains(text, "@") && strings.ContainsAny(text, "?#"):
		return errors.New("the URL can't have a part after ? or #; name the branch and the path by themselves")
	case isMalformed:
		return errors.New("the URL is malformed; in a password, write / as %2F, ? as %3F and # as %23")
	case !slices.Contains(strings.Split(protocols, ":"), u.Scheme):
		return errors.New("the URL must begin with https://, ssh://, http://, git:// or file://")
	case u.Scheme != "file" && u.Host == "", strings.HasPrefix(u.Host, "-"), strings.HasPrefix(u.User.Username(), "-"):
		return errNoURL
	}
	return nil
}

// SetName accepts the name of a branch, by git's rules.
func (b *Branch) SetName(name string) error {
	isBadPart := func(part string) bool {
		return part == "" || part[0] == '.' || strings.HasSuffix(part, ".lock") || strings.HasSuffix(part, ".")
	}
	if slices.ContainsFunc(strings.Split(name, "/"), isBadPart) || name[0] == '-' || len(name) > maxNameLength ||
		strings.Contains(name, "..") || strings.ContainsFunc(name, isNotInRef) || strings.ContainsAny(name, "~^") {
		return fmt.Errorf("%.60q isn't the name of a branch", name)
	}
	b.Name = strings.TrimPrefix(name, "refs/heads/")
	return nil
}

// SetPath accepts a folder inside the repository.
func (b *Branch) SetPath(folder string) error {
	clean := path.Clean(folder)
	if !filepath.IsLocal(clean) || len(clean) > maxNameLength || strings.ContainsFunc(clean, unicode.IsControl) {
		return fmt.Errorf("%.60q: want a folder inside the repository, such as fleets/prod", folder)
	}
	b.Path = clean
	if clean == "." {
		b.Path = ""
	}
	return nil
}

// URL returns the URL without its login, or "" if none is set.
func (b Branch) URL() string {
	u, err := url.Parse(b.url)
	if err != nil || !schemePattern().MatchString(b.url) || u.User == nil {
		return b.url
	}
	u.User = nil
	return u.String()
}

// String names the branch for people, and identifies it in the record.
func (b Branch) String() string {
	if b.Path == "" {
		return fmt.Sprintf("branch %s of %s", b.Name, b.URL())
	}
	return fmt.Sprintf("%s/ on branch %s of %s", b.Path, b.Name, b.URL())
}

var describedPattern = lazy.Regexp(`^(?:(.+)/ on )?branch (\S+) of (.+)$`)

// ParseBranch reads a result of Branch.String. ok is false for any other text.
func ParseBranch(text string) (_ Branch, ok bool) {
	m := describedPattern().FindStringSubmatch(text)
	if m == nil {
		return Branch{}, false
	}
	return Branch{Path: m[1], Name: m[2], url: m[3]}, true
}

// withoutLogin removes the URL's login from what git has printed.
func (b Branch) withoutLogin(text string) string {
	u, err := url.Parse(b.url)
	if err != nil || u.User == nil {
		return text
	}
	password, hasPassword := u.User.Password()
	if !hasPassword && u.Scheme == "ssh" {
		return text // That is only the name of an account.
	}
	_, rest, _ := strings.Cut(b.url, "://")
	for _, login := range []string{rest[:strings.LastIndexByte(rest, '@')], u.User.String(), u.User.Username()} {
		text = strings.ReplaceAll(text, login+"@", "")
	}
	if password != "" {
		text = strings.ReplaceAll(text, password, "***")
	}
	return text
}
