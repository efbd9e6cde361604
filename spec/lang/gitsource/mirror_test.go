package gitsource

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

func TestBranchChecksItsURL(t *testing.T) {
	for text, shown := range map[string]string{
		"https://ci:canary@git.example.org/fleet.git": "https://git.example.org/fleet.git",
		"ssh://git@git.example.org:2222/fleet.git":    "ssh://git.example.org:2222/fleet.git",
		"git@git.example.org:ops/fleet.git":           "git@git.example.org:ops/fleet.git",
		"file:///srv/fleet.git":                       "file:///srv/fleet.git",

		"": "", "--upload-pack=canary": "", "ext::sh -c canary": "", "ftp://canary@example.org/x": "",
		"ssh://-oProxyCommand=canary/x": "", "git@-oProxyCommand=canary:x": "", "https:///x": "",
		"https://ci:1/canary@example.org/x": "", "https://example.org/x?token=canary": "",
		"ci:canary@example.org/x": "", "https://example.org/\ncanary": "",
	} {
		var b Branch
		err := b.SetURL(text, "/")
		if b.URL() != shown || (err == nil) != (shown != "") || err != nil && strings.Contains(err.Error(), "canary") {
			t.Errorf("%q is shown as %q (%v), want %q", text, b.URL(), err, shown)
		}
	}
	for _, name := range []string{"", "-x", "a..b", "a b", "a:b", "*", "a/", "a.lock", "HEAD~", ".a"} {
		if new(Branch).SetName(name) == nil {
			t.Errorf("%q passes for a branch", name)
		}
	}
}

// newRemote returns a mirror of the folder prod in a new repository, and a function that runs a script there.
func newRemote(t *testing.T, initArgs string) (*Mirror, func(script string) string) {
	tooltest.Need(t, "git", "sh")
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("GIT_CONFIG_GLOBAL", filepath.Join(home, "config"))
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	m := &Mirror{Branch: Branch{url: t.TempDir(), Name: "main", Path: "prod"}, Dir: filepath.Join(home, "mirror")}
	dir := m.url
	sh := func(script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	sh(`git config --global user.name a; git config --global user.email a@example.org
		git init -q -b main ` + initArgs + `; mkdir prod; echo one > prod/a; git add .; git commit -qm one`)
	return m, sh
}

func take(t *testing.T, m *Mirror) error {
	commit, err := m.Fetch(t.Context())
	if err != nil {
		return err
	}
	_, err = m.Extract(t.Context(), commit)
	return err
}

func TestMirrorFollowsItsBranch(t *testing.T) {
	for _, format := range []string{"sha1", "sha256"} {
		m, sh := newRemote(t, "--object-format="+format)
		if err := take(t, m); err != nil {
			t.Fatal(err)
		}
		// A crash has left a lock.
		sh(`git mv prod/a prod/b; git commit -qm two; touch "$HOME/mirror/clone/.git/refs/heads/followed.lock"`)
		if err := take(t, m); !errors.Is(err, ErrUnreachable) {
			t.Fatalf("with a lock: %v", err)
		}
		if err := take(t, m); err != nil || sh(`ls "$HOME/mirror/commit/prod"`) != "b" {
			t.Fatalf("after the lock: %v", err)
		}
		sh(`git branch -m x/refs/heads/main`)
		if err := take(t, m); !errors.Is(err, ErrNoBranch) {
			t.Errorf("without the branch: %v", err)
		}
	}
}

func TestMirrorRunsNothing(t *testing.T) {
	m, sh := newRemote(t, "")
	sh(`printf '#!/bin/sh\ntouch "$HOME/ran"\n' > prod/run; chmod +x prod/run
		echo '* filter=x export-ignore' > prod/.gitattributes; ln -s a prod/link; git add .
		git update-index --add --cacheinfo 160000,$(git rev-parse HEAD),prod/sub; git commit -qm two
		mkdir ~/hooks; cp prod/run ~/hooks/reference-transaction
		git config --global core.hooksPath ~/hooks; git config --global filter.x.smudge "$PWD/prod/run"
		git config --global safe.bareRepository explicit`)
	if err := take(t, m); err != nil {
		t.Fatal(err)
	}
	if got := sh(`cd ~/mirror/commit/prod; test ! -e ~/ran; test ! -x run
		echo * $(cat link)`); got != "a link run sub one" {
		t.Errorf("the folder has %q", got)
	}
}

func TestMirrorRefusesTrees(t *testing.T) {
	for script, want := range map[string]string{
		`ln -s "$HOME/config" prod/out`:                 `link "prod/out" leads out`,
		`ln -s .. prod/up; ln -s up/../clone prod/out`:  `link "prod/out" leads out`,
		`git mv prod test`:                              "has no folder prod",
		`git mv prod test; ln -s "$HOME" prod; touch x`: "has no folder prod",
	} {
		m, sh := newRemote(t, "")
		if err := take(t, m); err != nil {
			t.Fatal(err)
		}
		sh(script + "; git add -A; git commit -qm two")
		if err, _ := errors.AsType[TreeError](take(t, m)); !strings.Contains(string(err), want) {
			t.Errorf("%s: %q, want %q", script, err, want)
		}
		sh(`test -f ~/mirror/commit/prod/a`)
	}
}

func TestMirrorWantsAnAllowedSignature(t *testing.T) {
	tooltest.Need(t, "ssh-keygen")
	m, sh := newRemote(t, "")
	sh(`cd; for who in ann eve; do ssh-keygen -q -t ed25519 -N '' -f $who; echo "$who $(cat $who.pub)" > $who.ok; done
		git config --global gpg.format ssh; git config --global gpg.ssh.allowedSignersFile ~/eve.ok`)
	m.AllowedSigners = filepath.Join(os.Getenv("HOME"), "ann.ok")
	for sign, want := range map[string]error{"": ErrUnsigned, "-S$HOME/eve": ErrUnsigned, "-S$HOME/ann": nil} {
		sh("git commit -q --allow-empty -m next " + sign)
		if err := take(t, m); !errors.Is(err, want) {
			t.Errorf("commit %s: %v, want %v", sign, err, want)
		}
	}
}

func TestMirrorWantsAKeyOfItsKeyring(t *testing.T) {
	tooltest.Need(t, "gpg", "gpgconf")
	m, sh := newRemote(t, "")
	t.Setenv("GNUPGHOME", filepath.Join(os.Getenv("HOME"), "g"))
	defer sh(`gpgconf --kill all; gpgconf --homedir ~/allowed --kill all`)
	sh(`mkdir -m 700 ~/g ~/allowed; gpg --batch --passphrase '' --quick-generate-key a@example.org ed25519
		git commit -q --allow-empty -m signed -Sa@example.org`)
	allowed := filepath.Join(os.Getenv("HOME"), "allowed")
	for _, keys := range [][2]string{{os.DevNull, ""}, {"", allowed}} {
		m.AllowedSigners, m.GPGHome = keys[0], keys[1]
		if err := take(t, m); !errors.Is(err, ErrUnsigned) {
			t.Errorf("with %q, a key that only the machine trusts: %v", keys, err)
		}
	}
	sh(`gpg --export | gpg --homedir ~/allowed --import`)
	if err := take(t, m); err != nil {
		t.Error(err)
	}
}

func TestMirrorNeitherAsksNorShowsLogins(t *testing.T) {
	m, _ := newRemote(t, "")
	t.Setenv("no_proxy", "*")
	forge := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("WWW-Authenticate", "Basic")
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer forge.Close()
	for _, login := range []string{"", "canary@", "ci:canary%2F@"} {
		if err := m.SetURL(strings.Replace(forge.URL, "//", "//"+login, 1), ""); err != nil {
			t.Fatal(err)
		}
		err := take(t, m)
		if !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), forge.URL) ||
			strings.Contains(err.Error()+m.String(), "canary") {
			t.Errorf("login %q: %v", login, err)
		}
	}
}

// The spec that an earlier version put in force names its images below files.
func TestFormerFolderStillHasTheSpec(t *testing.T) {
	m, sh := newRemote(t, "")
	sh(`mkdir -p ~/mirror/files; echo old > ~/mirror/files/a`)
	for _, step := range []struct{ path, file string }{{"prod", "a"}, {"prod", "a"}, {"", "prod/a"}, {"prod", "a"}} {
		m.Path = step.path
		if err := take(t, m); err != nil || sh(`cat ~/mirror/files/`+step.file) != "one" {
			t.Fatalf("with the path %q: %v", step.path, err)
		}
	}
}
