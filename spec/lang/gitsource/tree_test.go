package gitsource

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// helpers defines two functions for scripts. "lib NAME" makes a repository in the home folder, and
// "pin NAME PATH [URL]" commits it as a submodule.
const helpers = `
lib() { git init -q -b main ~/$1; echo $1 > ~/$1/f; git -C ~/$1 add .; git -C ~/$1 commit -qm one; }
pin() {
	git update-index --add --cacheinfo 160000,$(git -C ~/$1 rev-parse HEAD),$2; mkdir -p $2
	git config -f .gitmodules submodule.$2.path $2; git config -f .gitmodules submodule.$2.url "${3:-$HOME/$1}"
	git add .gitmodules; git commit -qm pin
}
`

func extract(t *testing.T, m *Mirror, likely ...string) *Extraction {
	t.Helper()
	commit, err := m.Fetch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	x, err := m.Extract(t.Context(), commit, likely...)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

const listFiles = `cd ~/mirror/commit; echo $(find . -type f ! -name .gitmodules | sort)`

func TestOnlyWhatIsUsedIsExtracted(t *testing.T) {
	m, sh := newRemote(t, "")
	sh(`mkdir -p modules/vm/deep other; touch modules/vm/m modules/vm/deep/d other/o; ln -s modules/vm vm
		ln -s /nowhere result; git add .; git commit -qm two`)
	x := extract(t, m)
	for _, step := range []struct {
		path       string
		wasMissing bool
		want       string
	}{
		{"prod/a", false, "./prod/a"},
		{"vm/m", true, "./prod/a"}, // That has written the link.
		{"modules/vm", true, "./modules/vm/m ./prod/a"},
		{"modules/vm/none", false, "./modules/vm/m ./prod/a"},
	} {
		wasMissing, err := x.Add(t.Context(), []string{step.path})
		if got := sh(listFiles); err != nil || wasMissing != step.wasMissing || got != step.want {
			t.Fatalf("%s: missing %t, %v, files %q", step.path, wasMissing, err, got)
		}
	}
	sh(`test -f ~/mirror/commit/vm/m`)
}

func TestSubmodulesAreFetchedAtTheirPins(t *testing.T) {
	for _, version := range []string{"2", "0"} { // The old protocol gives out only the tips of branches.
		m, sh := newRemote(t, "")
		sh(helpers + `git config --global protocol.version ` + version + `
			lib outer; lib inner; (cd ~/outer; pin inner in ../inner)
			pin outer lib; pin inner prod/unused ~/gone
			echo later > ~/outer/f; git -C ~/outer commit -qam later`)
		x := extract(t, m)
		if _, err := x.Add(t.Context(), []string{"lib/f", "lib/in/f"}); err != nil {
			t.Fatal(err)
		}
		if got := sh(`cd ~/mirror/commit; echo $(cat lib/f lib/in/f) $(find . -name .git)`); got != "outer inner" {
			t.Errorf("the submodules have %q", got)
		}
		sh(`rm -rf ~/outer ~/inner; git commit -q --allow-empty -m next`)
		extract(t, m, "lib/f").Prune()
		if got := sh(`echo $(cat ~/mirror/commit/lib/f; ls ~/mirror/submodules | wc -l)`); got != "outer 1" {
			t.Errorf("without the remotes: %q", got)
		}
		extract(t, m, "prod/unused/f") // What an earlier commit used is only a guess.
	}
}

func TestSubmodulesAreRefusedByName(t *testing.T) {
	for _, c := range []struct {
		script, path, want string
		isLasting          bool
	}{
		{`pin l sub ~/gone`, "sub/f", "gone can't be fetched: git says", false},
		{`lib k; pin l sub ~/k`, "sub/f", "has no commit", false},
		{`pin l sub 'ext::true'`, "sub/f", "its URL in .gitmodules is refused", true},
		{`pin l sub; git rm -q .gitmodules; git commit -qm rm`, "sub/f", ".gitmodules has no URL", true},
		{`for i in 1 2 3 4; do (cd ~/l; pin l s); done; pin l sub`, "sub/s/s/s/s/f", "nested 4 deep", true},
	} {
		m, sh := newRemote(t, "")
		sh(helpers + "lib l; " + c.script)
		_, err := extract(t, m).Add(t.Context(), []string{c.path})
		_, isLasting := errors.AsType[TreeError](err)
		if text := fmt.Sprint(err); !strings.HasPrefix(text, `submodule "sub`) || !strings.Contains(text, c.want) ||
			isLasting != c.isLasting {
			t.Errorf("%s: %v (lasting: %t), want %q", c.script, err, isLasting, c.want)
		}
	}
}

func TestTenantIsConfinedToItsPath(t *testing.T) {
	m, sh := newRemote(t, "")
	sh(helpers + `lib l; (cd ~/l; pin l in); pin l prod/lib
		mkdir prod2; touch prod2/x; git add prod2; git commit -qm x`)
	for path, want := range map[string]string{
		"prod/lib/f": "<nil>", "prod2/x": "confined to the path", ".": "confined to the path",
		"prod/lib/in/f": "is nested in another",
	} {
		x := extract(t, m, path)
		x.Confine()
		if _, err := x.Add(t.Context(), []string{path}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}

func TestURLsOfSubmodules(t *testing.T) {
	const https, scp = "https://ci:pw@git.example.org/ops/fleet.git", "git@git.example.org:ops/fleet.git"
	for _, c := range [][3]string{
		{https, "../lib.git", "https://ci:pw@git.example.org/ops/lib.git"},
		{https + "/", "./lib", https + "/lib"},
		{https, "https://other.example.org/lib", "https://other.example.org/lib"},
		{scp, "../../dev/lib.git", "git@git.example.org:dev/lib.git"},
		{"git@[::1]:/srv/fleet.git", "../lib.git", "git@[::1]:/srv/lib.git"},
		{"file:///srv/fleet.git", "../lib.git", "file:///srv/lib.git"},
		{"file:///srv/fleet.git", scp, scp},

		{https, "../../../other.example.org/lib"}, {https, "./@other.example.org"}, {scp, "../../-x"},
		{https, "/srv/lib"}, {scp, "file:///srv/lib"}, {https, "lib"}, {https, "a/b:c"}, {https, "ftp://example.org/x"},
	} {
		got, err := Branch{url: c[0]}.resolve(c[1])
		if (err == nil) != (c[2] != "") || err == nil && got.url != c[2] {
			t.Errorf("%s in %s is %q (%v), want %q", c[1], c[0], got.url, err, c[2])
		}
	}
}

func TestAnotherServerGetsNoPassword(t *testing.T) {
	m, sh := newRemote(t, "")
	t.Setenv("no_proxy", "*")
	var asked, told atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Store(true); r.Header.Get("Authorization") != "" {
			told.Store(true)
		}
		w.Header().Set("WWW-Authenticate", "Basic")
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer other.Close()
	sh(helpers + `git config --global credential.helper '!f() { echo username=ci; echo password=canary; }; f'
		git config --global http.extraHeader 'Authorization: Bearer canary'; lib l; pin l sub ` + other.URL + "/l")
	if _, err := extract(t, m).Add(t.Context(), []string{"sub"}); err == nil || !asked.Load() || told.Load() {
		t.Errorf("%v; asked: %t, told the password: %t", err, asked.Load(), told.Load())
	}
}

func TestPreviewFindsWhatAFollowerLacks(t *testing.T) {
	m, sh := newRemote(t, "")
	commit := sh(helpers + `printf 'version https://git-lfs.github.com/spec/v1\n' > big; git add big
		lib l; pin l sub ../l; git clone -q ~/l sub; pin l local; touch prod/new sub/new; git rev-parse HEAD`)
	branch, _ := ParseBranch("prod/ on branch main of https://git.example.org/fleet.git")
	preview, err := branch.Preview(t.Context(), m.url, commit)
	if err != nil {
		t.Fatal(err)
	}
	lacks, err := preview.FindLacks(t.Context(), []string{"prod/a", "prod/new", "big", "sub/f", "sub/new"})
	if err != nil || len(lacks) != 3 || lacks["prod/new"] == "" || lacks["sub/new"] == "" ||
		!strings.Contains(lacks["big"], "Git LFS") {
		t.Errorf("%q, %v", lacks, err)
	}
	_, err = preview.FindLacks(t.Context(), []string{"local/f"})
	if !strings.Contains(fmt.Sprint(err), "on one machine") {
		t.Errorf("a submodule with a path: %v", err)
	}
}
