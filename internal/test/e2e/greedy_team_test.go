//go:build lab

package e2e

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

var (
	greedSeed   = flag.Uint64("greed.seed", 1, "chooses the order and the sizes of what the greedy team does")
	greedRounds = flag.Int("greed.rounds", 1, "how often each of its three people does each thing")
)

// The server's disk has 512 MiB beside its reserve. The kernel ends it if it takes more memory than this.
const (
	cappedDiskMiB = 2048 + 512
	cappedMemory  = 1 << 30
)

const cappedServerConfig = `
data_dir       = %q
fleet          = "e2e"
address        = %q
request_memory = "256MiB"
upload_quota   = "64MiB"
image_sources  = ["127.0.0.1"]
`

// TestAGreedyTeamHarmsNoOther: three people of one team do all that they may, in random order and in sizes on both
// sides of each limit. Meanwhile every apply of another team succeeds. That team keeps its history, and the server
// lives and keeps its disk's reserve.
func TestAGreedyTeamHarmsNoOther(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := &fleet{t: t, lab: labtest.Up(t, 1), dir: t.TempDir(), config: t.TempDir(), served: true}
	f.use("e2e", "1", greedQuotas)
	mirror := &imageMirror{}
	images := httptest.NewServer(mirror)
	t.Cleanup(images.Close)
	url, data := startCappedServer(f)
	f.run("apply", "-auto-approve").ok()
	modest := newTeam(f, "blue", url, images.URL, 0)
	modest.applyModestly(0)
	history := modest.run("history", "-all").ok().stdout

	// These come first as well, because a later spec of the team may withdraw them before they begin.
	red := newTeam(f, "red", url, images.URL, 0)
	red.download("endless", func() bool { return mirror.endlessMiB.Load() >= 64 })
	red.download("stuck", func() bool { return mirror.stuck.Load() > 0 })

	var greedy sync.WaitGroup
	defer greedy.Wait()
	for person := range uint64(3) {
		red := newTeam(f, "red", url, images.URL, person+1)
		greedy.Go(func() {
			for range *greedRounds {
				for _, i := range red.random.Perm(len(greeds)) {
					greeds[i](red)
				}
			}
		})
	}
	done := make(chan struct{}, 1)
	go func() { greedy.Wait(); done <- struct{}{} }()
	for round, last := 1, false; !last; round++ {
		last = len(done) > 0
		modest.applyModestly(round)
		var disk syscall.Statfs_t
		if err := syscall.Statfs(data, &disk); err != nil || disk.Bavail*uint64(disk.Bsize) < 1536<<20 {
			t.Fatalf("the server's disk has %d MiB free: %v", disk.Bavail*uint64(disk.Bsize)>>20, err)
		}
	}
	first := strings.Fields(strings.Split(history, "\n")[1])
	if now := modest.run("history", "-all", "-limit", "10000").ok().stdout; !slices.Equal(
		strings.Fields(strings.Split(now, "\n")[1]), first) {
		t.Errorf("the history of blue began with %q, and is now:\n%s", first, now)
	}
	t.Log(f.run("stacks").ok().says("red").stdout)
}

// startCappedServer starts a server for the fleet's commands. It returns its URL, and the way to its data folder.
func startCappedServer(f *fleet) (url, data string) {
	b, err := build()
	if err != nil {
		f.t.Fatal(err)
	}
	address := tooltest.ReserveAddress()
	disk := f.t.TempDir()
	f.write("server.hcl", fmt.Sprintf(cappedServerConfig, disk+"/data", address))
	server := exec.Command("unshare", "-m", "sh", "-ec", fmt.Sprintf(
		`mount -t tmpfs -o size=%dm disk "$1"; exec prlimit --data=%d "$0" server -config server.hcl`,
		cappedDiskMiB, cappedMemory), b.path, disk)
	var log bytes.Buffer
	server.Dir, server.Stderr = f.dir, &log
	// The server would choose this itself under a limit of its cgroup.
	server.Env = append(os.Environ(), "XDG_CONFIG_HOME="+f.config, fmt.Sprint("GOMEMLIMIT=", cappedMemory/4*3))
	if err := start(server); err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() {
		_ = server.Process.Kill()
		if _ = server.Wait(); f.t.Failed() {
			f.t.Logf("the server's log ends with:\n%s", log.Bytes()[max(0, log.Len()-8000):])
		}
	})
	data = fmt.Sprintf("/proc/%d/root%s/data", server.Process.Pid, disk)
	f.env = []string{"NOVAPLAN_ADDR=" + filepath.Join(data, "sock")}
	for ctx := within(f.t); f.run("operator", "raft", "list-peers").code != 0; {
		if ctx.Err() != nil {
			f.t.Fatal("the server doesn't start")
		}
	}
	return "http://" + address, data
}

// imageMirror serves raw images that differ by their path. Some never end, and some stop in the middle.
type imageMirror struct{ endlessMiB, stuck atomic.Int64 }

func (m *imageMirror) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	block := bytes.Repeat([]byte(r.URL.Path), 1<<20)[:1<<20]
	_, err := w.Write(block)
	for strings.HasPrefix(r.URL.Path, "/endless") && err == nil && r.Method == http.MethodGet {
		_, err = w.Write(block)
		m.endlessMiB.Add(1)
	}
	if strings.HasPrefix(r.URL.Path, "/stuck") && r.Method == http.MethodGet {
		m.stuck.Add(1)
		<-r.Context().Done()
	}
}

// team is one person of a tenant, with a folder and a token.
type team struct {
	*fleet
	name, token string
	url, images string
	random      *rand.Rand
}

func newTeam(f *fleet, name, url, images string, person uint64) *team {
	token := f.run("token", "create", "-name", name, "-role", "operator", "-stack", name).ok().stdout
	m := &team{fleet: f.in(f.t), name: name, token: strings.TrimSpace(token), url: url, images: images}
	m.dir, m.env = f.t.TempDir(), []string{"NOVAPLAN_ADDR=" + url, "NOVAPLAN_TOKEN=" + m.token}
	m.random = rand.New(rand.NewPCG(*greedSeed, person))
	return m
}

// applyModestly replaces the team's instance by one from a new image.
func (m *team) applyModestly(round int) {
	m.write("main.np.hcl", fmt.Sprintf(`novaplan { stack = "blue" }
image "own" { source = "%s/blue-%d.raw" }
instance "web" {
  count  = %d
  flavor = flavor.tiny
  image  = image.own
  pool   = pool.shared
  state  = "stopped"
  nic { network = network.lan }
}`, m.images, round%16, 1-round%2))
	begun := time.Now()
	m.run("apply", "-auto-approve").ok()
	m.t.Logf("blue's apply %d took %s", round, time.Since(begun).Round(time.Millisecond))
}

// around returns a size between a quarter of a limit and four times it.
func (m *team) around(limit int) int { return limit << m.random.IntN(5) / 4 }

// noise returns text that doesn't compress well.
func (m *team) noise(size int) string {
	data := make([]byte, size*3/4)
	for i := range data {
		data[i] = byte(m.random.Uint32())
	}
	return base64.StdEncoding.EncodeToString(data)
}

// answer is what the greedy team reads of any response.
type answer struct {
	ID, Digest, Code string
	Base             uint64
}

// ask sends a request, which may be refused for any reason but an internal error.
func (m *team) ask(request, contentType, body string) (a answer) {
	method, path, _ := strings.Cut(request, " ")
	r, _ := http.NewRequestWithContext(within(m.t), method, m.url+path, strings.NewReader(body))
	r.Header = http.Header{"Authorization": {"Bearer " + m.token}, "Content-Type": {contentType}}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		m.t.Errorf("%.40s: %v", request, err)
		return a
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	if response.StatusCode == http.StatusInternalServerError {
		m.t.Errorf("%.40s: %.500s", request, text)
	}
	_ = json.Unmarshal(text, &a)
	return a
}

// want has the server evaluate and apply blocks. It doesn't wait for the work.
func (m *team) want(format string, args ...any) {
	const form = "multipart/form-data; boundary=-end-"
	body := "---end-\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.np.hcl\"\r\n\r\n" +
		"novaplan { stack = \"red\" }\n" + fmt.Sprintf(format, args...) + "\n\r\n---end---\r\n"
	for again := true; again; {
		plan := m.ask("POST /v1/plan", form, body)
		again = plan.Digest != "" &&
			m.ask(fmt.Sprintf("POST /v1/apply?base=%d&digest=%s", plan.Base, plan.Digest), form, body).Code == "stale"
	}
}

// download asks for images of the mirror, and waits until the server fetches them.
func (m *team) download(kind string, begun func() bool) {
	m.want(greedyImages, m.images, kind)
	if !tooltest.Until(50*time.Millisecond, patience, begun) {
		m.t.Fatalf("the server doesn't fetch the %s images", kind)
	}
}

const greedQuotas = `
quota "red" {
  instances = 4
  spec_size = "1MiB"
}
`

const greedyInstances = `instance "x" {
  count  = %d
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.shared
  state  = "stopped"
  %s
}`

const greedyImages = `image "x" {
  count    = 6
  source   = "%s/%s-${count.index}.raw"
  checksum = "sha256:${sha256("%[2]s${count.index}")}"
  precache {}
}`

// greeds is what a team can do to use up what all teams share.
var greeds = []func(*team){
	func(m *team) { m.want(`security_group "g" { description = %q }`, m.noise(m.around(1<<20))) },
	func(m *team) { m.want(greedyInstances, m.around(4), "") },
	func(m *team) { m.want(greedyInstances, m.around(100_000), "") },
	func(m *team) {
		m.want(greedyInstances, 4, strings.Repeat("nic { network = network.lan }\n", m.around(6)))
	},
	func(m *team) { m.want(greedyImages, m.images, "endless") },
	func(m *team) { m.want(greedyImages, m.images, "stuck") },
	func(m *team) {
		depth := m.around(4)
		m.want(`output "o" { value = length(%s0%s) }`,
			strings.Repeat("[for i in range(30) : ", depth), strings.Repeat("]", depth))
	},
	func(m *team) {
		for range m.around(100) {
			m.ask("DELETE /v1/access-keys/"+m.ask("POST /v1/access-keys", "application/json", "{}").ID, "", "")
		}
	},
	func(m *team) {
		var reading sync.WaitGroup
		for range m.around(100) {
			reading.Go(func() { m.ask("GET /v1/history?limit=10000&q=key", "", "") })
		}
		reading.Wait()
	},
}
