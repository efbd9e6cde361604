package clients

import (
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

const windowsImage = `
image "windows" {
  source     = "https://images.example.org/windows.qcow2"
  properties = { os_type = "windows" }
  checksum   = "sha256:3333333333333333333333333333333333333333333333333333333333333333"
}
`

func TestPasswordOfAWindowsServer(t *testing.T) {
	t.Parallel()
	c := cloudtest.Start(t, cloudtest.Fleet+windowsImage)
	u := novaUser{c.NewUser(t, "office"), t, "2.90"}
	pair := u.at("2.1").do(200, "POST /os-keypairs", `{"keypair": {"name": "k"}}`)
	key := orFatal(ssh.ParseRawPrivateKey([]byte(pair.Text("keypair", "private_key"))))(t).(*rsa.PrivateKey)
	image := u.at("2.1").idOf("images", "windows")
	made := u.do(202, "POST /servers", fmt.Sprintf(`{"server": {"name": "terminal-server-office", "flavorRef": %q,
		"imageRef": %q, "networks": "none", "key_name": "k"}}`, u.idOf("flavors", "m1.tiny"), image))
	id, generated := made.Text("server", "id"), made.Text("server", "adminPass")
	for _, class := range []string{"[A-Z]", "[a-z]", "[0-9]"} {
		if !regexp.MustCompile(class).MatchString(generated) {
			t.Errorf("Windows would refuse %q, which has none of %s", generated, class)
		}
	}
	if name := u.await(id, "ACTIVE").Text("server", "OS-EXT-SRV-ATTR:hostname"); name == "" || len(name) > 15 {
		t.Errorf("its host name is %q", name)
	}
	path := " /servers/" + id + "/os-server-password"
	hasPassword := func(want string) {
		t.Helper()
		encrypted, _ := base64.StdEncoding.DecodeString(u.do(200, "GET"+path, "").Text("password"))
		//lint:ignore SA1019 Nova's clients do this.
		if got, err := rsa.DecryptPKCS1v15(nil, key, encrypted); string(got) != want {
			t.Errorf("the password is %q, want %q: %v", got, want, err)
		}
	}
	hasPassword(generated)
	u.do(204, "DELETE"+path, "")
	hasPassword("")

	const chosen = "Planted-Hunter-2"
	u.says(202, chosen, actionOn(id), fmt.Sprintf(`{"rebuild": {"imageRef": %q, "adminPass": %q}}`, image, chosen))
	if shown := string(u.await(id, "ACTIVE").Body); strings.Contains(shown, "admin_pass") {
		t.Errorf("the password has become metadata: %s", shown)
	}
	c.Run(t, "server", "key", "rotate", "-add", "-use", "secrets.key")
	cloudtest.Eventually(t, func() error {
		_, err := c.Try("server", "key", "rotate", "-drop", "secrets.key")
		return err
	})
	hasPassword(chosen)
	if shown := c.Run(t, "status", "-json") + c.Run(t, "history", "-json"); strings.Contains(shown, chosen) {
		t.Errorf("the password is shown: %s", shown)
	}
}
