package setup_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/enroll"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/setup"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

func TestOnlyGoodTokensAdmit(t *testing.T) {
	s := newSite(t)
	founded := s.found("alpha", "-simulate")
	s.refuses("login "+founded.JoinTokens[0], "is for novaplan server join")
	s.refuses("server join "+founded.LoginToken+s.as("x"), "is for novaplan login")
	s.run("login " + founded.LoginToken)
	s.refuses("login "+founded.LoginToken, "was used by")

	good, err := enroll.ParseToken(founded.JoinTokens[0])
	s.check(err)
	guessed, misdirected := enroll.NewToken(&state.JoinToken{}, &state.Authority{}, good.Addresses), good
	guessed.Pin, misdirected.Pin = good.Pin, guessed.Pin
	brief, revoked := s.newToken("-expires 2s"), s.newToken("")
	s.run("server token revoke " + revoked.Secret)
	s.awaitOutput("server token list", "expired")
	for token, why := range map[string]string{
		guessed.Text(): "not valid", misdirected.Text(): "the token was not sent", good.Text()[:60]: "incomplete",
		brief.Secret: "expired at", revoked.Secret: "was revoked", "secret": "no join token",
	} {
		s.refuses("server join "+token+s.as("x"), why)
	}
	s.refuses("server join "+good.Text()+s.as("x")+" -name alpha", "called alpha already")
	s.refuses("server join "+good.Text()+s.as("x")+" -address "+s.addresses["alpha"], "can't listen")

	// The token has survived all that. Now several machines race for it.
	racers, winners := map[string]*exec.Cmd{}, 0
	for _, name := range []string{"a", "b", "c", "x"} {
		racers[name] = s.command("server join " + good.Text() + s.as(name))
		racers[name].Stderr = &bytes.Buffer{}
		s.check(racers[name].Start())
	}
	for name, racer := range racers {
		err := racer.Wait()
		_, noKey := os.Stat(s.path(name + "/secrets.key"))
		if said := racer.Stderr.(*bytes.Buffer).String(); err == nil {
			winners++
		} else if noKey == nil || !strings.Contains(said, "was used by") {
			t.Errorf("%s lost, has the key: %t, and said: %s", name, noKey == nil, said)
		}
	}
	if winners != 1 {
		t.Errorf("one token has admitted %d servers", winners)
	}
}

func TestRepeatingIsSafe(t *testing.T) {
	s := newSite(t)
	founded := s.foundForSeveral("alpha", "-simulate")
	s.run("login " + founded.LoginToken)
	before := s.read("alpha/server.hcl") + s.read("alpha/secrets.key") + s.read("alpha/ca.pem")
	s.refuses("server init"+s.as("alpha"), "is server alpha already")
	s.run("server join " + founded.JoinTokens[0] + s.as("alpha"))
	if before != s.read("alpha/server.hcl")+s.read("alpha/secrets.key")+s.read("alpha/ca.pem") {
		t.Error("the files of a server were changed")
	}

	flags := s.as("beta")
	s.refuses("server join "+founded.JoinTokens[0]+flags+" -listen "+s.addresses["beta"]+" -address "+
		s.addresses["alpha"], "a member has the address")
	s.refuses("server authorize root@localhost:1", "only server init without -dir")

	// The leader admits beta, which can't keep the answer.
	s.write("beta/ca.pem/in-the-way", "")
	s.refuses("server join "+founded.JoinTokens[0]+s.as("beta"), "run the same command again")
	s.awaitOutput("server token list", "used by beta")
	s.check(os.RemoveAll(s.path("beta/ca.pem")))
	s.join("beta", founded.JoinTokens[0])
	s.awaitOutput("operator raft list-peers", "beta")

	s.write("single/server.hcl", `data_dir = "data"`+"\n")
	s.write("single/data/version", "1\n")
	s.refuses("server init"+s.as("single"), "has the record of a server already")
	s.refuses("server join "+founded.JoinTokens[1]+s.as("single"), "has the record of a server already")
	other := s.found("other", "-simulate")
	s.refuses("server join "+other.JoinTokens[0]+s.as("beta"), "of another cluster")
}

func TestADataFolderBesideTheConfiguration(t *testing.T) {
	s := newSite(t)
	s.write("alpha/server.hcl", `data_dir = "../kept"`+"\n")
	s.run("server init -simulate" + s.as("alpha"))
	s.run("server -check -config alpha/server.hcl")
}

func TestARemovedServerIsToldToJoinAnew(t *testing.T) {
	s := newSite(t)
	founded := s.found("alpha", "-simulate")
	s.run("login " + founded.LoginToken)
	s.join("beta", founded.JoinTokens[0])
	s.awaitOutput("operator raft list", "beta")
	s.kill("beta")
	// Whether a member hears of its removal in time depends on the machine's load, so the test leaves the note.
	var identity map[string]any
	s.check(json.Unmarshal([]byte(s.read("beta/data/member")), &identity))
	identity["removed"] = true
	text, err := json.Marshal(identity)
	s.check(err)
	s.write("beta/data/member", string(text))
	s.refuses("server -config beta/server.hcl", "novaplan server token create")
}

func TestInitFromAFolder(t *testing.T) {
	s := newSite(t)
	s.writeFleet("2")
	s.run("apply -auto-approve fleet")
	s.run("server key -out wrong.key")
	s.refuses("server init -from fleet -key wrong.key"+s.as("alpha"), "the key of this fleet's secrets is missing")
	s.refuses("server init -from fleet -fleet other"+s.as("alpha"), "has fleet default")
	s.awaitOutput("plan fleet", "No changes")

	// This attempt fails after it has moved the fleet.
	s.write("alpha/ca.pem/in-the-way", "")
	s.refuses("server init -from fleet"+s.as("alpha"), "run the same command again")
	s.check(os.RemoveAll(s.path("alpha/ca.pem")))
	s.refuses("server init -simulate"+s.as("alpha"), "other arguments was interrupted")
	s.refuses("server init -from fleet"+s.as("second"), "has moved to")
	if _, err := os.Stat(s.path("second")); err == nil {
		t.Error("a refused init has left its folder")
	}
	said, block := s.run("server init -from fleet"+s.as("alpha")), `novaplan { servers = ["https://`+
		s.addresses["alpha"]+`"] }`
	if !strings.Contains(said, block) {
		t.Errorf("init doesn't offer %s:\n%s", block, said)
	}
	s.start("alpha")
	s.refuses("plan fleet", "novaplan server token create -login")
	s.run(regexp.MustCompile(`login npl1_\S+`).FindString(said))
	s.awaitOutput("plan fleet", "No changes")

	// A copy of the folder sees the same hosts, and has no record.
	s.write("copy/fleet.np.hcl", s.read("fleet/fleet.np.hcl"))
	s.check(os.CopyFS(s.path("copy/.novaplan/sim/hosts"), os.DirFS(s.path("fleet/.novaplan/sim/hosts"))))
	s.refuses("plan copy", block)
	s.write("copy/servers.np.hcl", block+"\n")
	s.awaitOutput("plan copy", "No changes")
	s.write("copy/servers.np.hcl", strings.Replace(block, "[", `["https://localhost:1", `, 1)+"\n")
	if out, _ := s.command("plan copy").CombinedOutput(); !strings.Contains(string(out), "write servers = [") {
		t.Errorf("a server that isn't contacted gets no remedy:\n%s", out)
	}

	s.writeFleet("3")
	s.awaitOutput("apply -auto-approve fleet", "")
	s.awaitOutput("status", "web[2]")
}

// TestInitFromArchives moves a fleet from a workstation, and later brings it back after the loss of all servers.
func TestInitFromArchives(t *testing.T) {
	s := newSite(t)
	s.writeFleet("2")
	s.run("apply -auto-approve fleet")
	flags := s.as("alpha")
	s.run("operator move fleet -with-key -out fleet.snapshot -to https://" + s.addresses["alpha"])
	s.check(os.RemoveAll(s.path(".config"))) // The server has only the file.
	simulated := "sim_dir = " + strconv.Quote(s.path("fleet/.novaplan/sim/hosts")) + "\n"
	s.write("alpha/server.hcl", simulated)
	cmd := s.command("server init -json -from -" + flags)
	cmd.Stdin = strings.NewReader(s.read("fleet.snapshot"))
	out, err := cmd.Output()
	var founded setup.Founded
	s.check(errors.Join(err, json.Unmarshal(out, &founded)))
	s.start("alpha")
	s.run("login " + founded.LoginToken)
	s.awaitOutput("plan fleet", "No changes")
	s.run("operator snapshot save saved.snapshot")

	s.kill("alpha")
	s.write("next/server.hcl", simulated)
	s.write("cut.snapshot", s.read("saved.snapshot")[:1500])
	s.refuses("server init -from cut.snapshot"+s.as("next"), "cut off")
	s.refuses("server init -from saved.snapshot"+s.as("next"), "the key of this fleet's secrets is missing")
	s.run("login " + s.found("next", "-from saved.snapshot -key alpha/secrets.key").LoginToken)
	s.awaitOutput("takeover -auto-approve fleet -addr "+s.addresses["next"], "")
	s.awaitOutput("plan fleet -addr "+s.addresses["next"], "No changes")
	if tokens := s.run("server token list"); strings.Count(tokens, "unused") != 2 {
		t.Errorf("tokens of the earlier servers are valid:\n%s", tokens)
	}
}

// TestTheAuthorityOutlastsKeysAndRestores admits a server after the two events that rewrite what the record keeps.
func TestTheAuthorityOutlastsKeysAndRestores(t *testing.T) {
	s := newSite(t)
	founded := s.found("alpha", "-simulate")
	s.run("login " + founded.LoginToken)
	s.run("operator snapshot save old.snapshot")
	s.run("server join " + founded.JoinTokens[0] + s.as("beta"))
	s.run("server key rotate -add -use alpha/secrets.key")
	s.awaitOutput("server key rotate -drop alpha/secrets.key", "")
	s.run("operator snapshot restore -auto-approve old.snapshot")
	s.refuses("server join "+founded.JoinTokens[0]+s.as("gamma"), "was used by beta")
	s.run("server join " + founded.JoinTokens[1] + s.as("gamma"))
	s.run("tls ca export -dir ca -key alpha/secrets.key")
	s.run("tls cert create -client ann -role viewer -dir ca")
	if s.read("ca/ca.pem") != s.read("gamma/ca.pem") {
		t.Error("another authority was exported")
	}
}

func TestThreeServersOutliveTheFirstAndTheirCertificates(t *testing.T) {
	tier.Of(t, tier.All)
	s := newSite(t)
	founded := s.foundForSeveral("alpha", "-simulate -certificate-lifetime 10s -servers 4")
	s.join("beta", founded.JoinTokens[0])
	s.join("gamma", founded.JoinTokens[1])
	s.run("login " + founded.LoginToken)
	s.awaitVoters("alpha", "beta", "gamma")
	spent := s.newToken("")
	s.run("server join " + spent.Secret + s.as("unstarted"))

	s.kill("alpha")
	s.awaitVoters("beta", "gamma")
	s.refuses("server join "+spent.Secret+s.as("late"), "was used by unstarted")
	s.awaitTerm("beta")
	s.awaitTerm("gamma")
	s.writeFleet("1")
	s.awaitOutput("apply -auto-approve fleet -addr "+s.addresses["beta"], "")

	// Alpha is replaced by a machine of the same name.
	s.check(os.Rename(s.path("alpha"), s.path("removed")))
	delete(s.addresses, "alpha")
	token := s.newToken("").Secret
	s.refuses("server join "+token+s.as("alpha"), "raft delete alpha")
	s.awaitOutput("operator raft remove-peer alpha", "removed")
	s.join("alpha", token)
	s.awaitVoters("alpha", "beta", "gamma")

	// The old one knows nothing of that, and signs itself a certificate that nobody accepts.
	s.start("removed")
	s.await("the removed server is refused", func() bool {
		return strings.Contains(s.read("beta.log"), s.certificate("removed").SerialNumber.Text(16)[:state.SeriesDigits])
	})
	s.kill("removed")

	// All are off until their certificates have ended.
	for _, name := range []string{"alpha", "beta", "gamma"} {
		s.kill(name)
	}
	for _, name := range []string{"alpha", "beta", "gamma"} {
		s.await("the certificate ends", func() bool { return time.Now().After(s.certificate(name).NotAfter) })
		s.start(name)
	}
	s.awaitVoters("alpha", "beta", "gamma")

	// Revoking an earlier certificate of a server ends the later ones too.
	s.write("earlier.pem", s.read("gamma/data/tls/server.pem"))
	s.await("gamma renews", func() bool { return s.read("earlier.pem") != s.read("gamma/data/tls/server.pem") })
	s.awaitOutput("tls cert revoke earlier.pem", "revoked")
	s.awaitVoters("alpha", "beta")
}

// awaitTerm waits until the certificate that a server has now is over.
func (s *site) awaitTerm(name string) {
	var end time.Time
	s.await("the certificate is a short one", func() bool {
		end = s.certificate(name).NotAfter
		return time.Until(end) < time.Minute
	})
	s.await("the certificate ends", func() bool { return time.Now().After(end) })
}
