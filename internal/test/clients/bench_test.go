package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// BenchmarkCreateServers creates a hundred servers one after another, through a follower, in a project that has none
// and in one that has 10,000. It reports how long POST /servers takes, and how long until all are ACTIVE.
func BenchmarkCreateServers(b *testing.B) {
	for _, existing := range []int{0, 10_000} {
		b.Run(fmt.Sprint(existing), func(b *testing.B) {
			fleet := cloudtest.Fleet + fmt.Sprintf(manyHosts, existing/50)
			u := cloudtest.Start(b, fleet).NewUser(b, "shop")
			flavor := u.Do(b, 200, "GET /compute/v2.1/flavors?sort_key=memory_mb", "").Text("flavors", 0, "id")
			image := u.Do(b, 200, "GET /image/v2/images?name=debian", "").Text("images", 0, "id")
			create := func(n int) {
				u.Do(b, 202, "POST /compute/v2.1/servers",
					fmt.Sprintf(`{"server": {"name": "vm", "flavorRef": %q, "imageRef": %q, "min_count": %d}}`, flavor,
						image, n))
			}
			for range existing / 500 {
				create(500)
				awaitBuilt(b, u)
			}
			var took []time.Duration
			for b.Loop() {
				for range 100 {
					begun := time.Now()
					create(1)
					took = append(took, time.Since(begun))
				}
				awaitBuilt(b, u)
			}
			slices.Sort(took)
			b.ReportMetric(took[len(took)/2].Seconds()*1000, "median-ms/POST")
			b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "p99-ms/POST")
			if r := u.Do(b, 200, "GET /compute/v2.1/servers/detail?status=ERROR&limit=1", ""); r.Get("servers",
				0) != nil {
				b.Fatalf("%s", r.Body)
			}
		})
	}
}

const manyHosts = `
quota "shop" {
  instances = "unlimited"
  vcpus     = "unlimited"
}
host "more" {
  count = %d
  uri   = "sim://more-${count.index}"
}
`

func awaitBuilt(b *testing.B, u *cloudtest.User) {
	for strings.Contains(string(u.Do(b, 200, "GET /compute/v2.1/servers?status=BUILD&limit=1", "").Body), `"id"`) {
		time.Sleep(100 * time.Millisecond)
	}
}
