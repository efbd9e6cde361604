package clients

import (
	"archive/tar"
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/imagedata"
	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/imageimport"
	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	imagesAPI  = " /image/v2/images"
	imagePatch = "application/openstack-images-v2.1-json-patch"
)

var asImageFile = []string{"Content-Type", "application/octet-stream"}

// rawDisk returns a raw disk of about 1 MiB that differs for each word.
func rawDisk(word string) string { return strings.Repeat(word+"\x00", 1<<20/len(word)) }

// qcow2Disk returns an empty qcow2 file for a disk of 1 MiB, after an edit of its header.
func qcow2Disk(edit func(head []byte)) string {
	const cluster = 1 << 16
	file := make([]byte, 4*cluster)
	copy(file, "QFI\xfb")
	for at, value := range map[int]uint32{
		4: 3, 20: 16, 28: 1 << 20, 36: 1, 44: 3 * cluster, 52: cluster, 56: 1, 96: 4, 100: 104,
		cluster + 4: 2 * cluster,
	} {
		binary.BigEndian.PutUint32(file[at:], value)
	}
	edit(file)
	return string(file)
}

// queueImage makes an image without content, and returns its path after a space.
func queueImage(t *testing.T, u *cloudtest.User, name, format string) string {
	t.Helper()
	body := fmt.Sprintf(`{"name": %q, "disk_format": %q, "container_format": "bare"}`, name, format)
	return imagesAPI + "/" + u.Do(t, 201, "POST"+imagesAPI, body).Text("id")
}

// uploadImage is queueImage for an active image with rawDisk(name).
func uploadImage(t *testing.T, u *cloudtest.User, name string) string {
	t.Helper()
	image := queueImage(t, u, name, "raw")
	u.Do(t, 204, "PUT"+image+"/file", rawDisk(name), asImageFile...)
	return image
}

func imageNamed(t *testing.T, u *cloudtest.User, name string) string {
	t.Helper()
	return imagesAPI + "/" + u.Do(t, 200, "GET"+imagesAPI+"?name="+name, "").Text("images", 0, "id")
}

func imageNames(t *testing.T, u *cloudtest.User, query string) string {
	t.Helper()
	var names []string
	for _, image := range u.Do(t, 200, "GET"+imagesAPI+"?"+query, "").Get("images").([]any) {
		names = append(names, fmt.Sprint(image.(map[string]any)["name"]))
	}
	return strings.Join(names, " ")
}

// awaitImage waits until a GET of the path has the status, and the text in its body.
func awaitImage(t *testing.T, u *cloudtest.User, path string, status int, texts ...string) {
	t.Helper()
	cloudtest.Eventually(t, func() error {
		r := u.Try(t, "GET"+path, "")
		lacks := func(text string) bool { return !bytes.Contains(r.Body, []byte(text)) }
		if r.Status != status || slices.ContainsFunc(texts, lacks) {
			return fmt.Errorf("GET%s: status %d, want %d with %.80q: %.2000s", path, r.Status, status, texts, r.Body)
		}
		return nil
	})
}

func bodyOfServerFrom(t *testing.T, u *cloudtest.User, image string) string {
	t.Helper()
	flavors := u.Do(t, 200, "GET /compute/v2.1/flavors", "").Get("flavors").([]any)
	tiny := slices.IndexFunc(flavors, func(f any) bool { return f.(map[string]any)["name"] == "m1.tiny" })
	return fmt.Sprintf(`{"server": {"name": "guest", "imageRef": %q, "flavorRef": %q}}`,
		filepath.Base(image), flavors[tiny].(map[string]any)["id"])
}

// serverFrom builds a server from an image, and returns its path after a space.
func serverFrom(t *testing.T, u *cloudtest.User, image string) string {
	t.Helper()
	made := u.Do(t, 202, "POST /compute/v2.1/servers", bodyOfServerFrom(t, u, image))
	server := " /compute/v2.1/servers/" + made.Text("server", "id")
	awaitIdleServer(t, u, server)
	return server
}

func awaitIdleServer(t *testing.T, u *cloudtest.User, server string) {
	t.Helper()
	awaitImage(t, u, server, 200, `"status":"ACTIVE"`, `"OS-EXT-STS:task_state":null`)
}

// copiesOf returns the files that the members have of an upload.
func copiesOf(c *cloudtest.Cluster, content string) []string {
	name := fmt.Sprintf("sha256-%x", sha256.Sum256([]byte(content)))
	files, _ := filepath.Glob(filepath.Join(c.Dir, "*", "uploaded-images", name))
	return files
}

func awaitCopies(t *testing.T, c *cloudtest.Cluster, content string, n int) {
	t.Helper()
	cloudtest.Eventually(t, func() error {
		if files := copiesOf(c, content); len(files) != n {
			return fmt.Errorf("the members have %v, want %d files", files, n)
		}
		return nil
	})
}

func TestImagesWithGophercloud(t *testing.T) {
	t.Parallel()
	u, ctx := cloudtest.Shared(t).NewUser(t, "images-gopher"), t.Context()
	glance, content := gopher(t, u, openstack.NewImageV2), qcow2Disk(func([]byte) {})
	made, err := images.Create(ctx, glance, images.CreateOpts{
		Name: "mine", DiskFormat: "qcow2", ContainerFormat: "bare", MinRAM: 256, Tags: []string{"a"},
		Properties: map[string]string{"os_distro": "debian", "old": "x"},
	}).Extract()
	if err != nil || made.Status != images.ImageStatusQueued {
		t.Fatal(made, err)
	}
	if err := imagedata.Upload(ctx, glance, made.ID, strings.NewReader(content)).ExtractErr(); err != nil {
		t.Fatal(err)
	}
	got, err := images.Update(ctx, glance, made.ID, images.UpdateOpts{
		images.ReplaceImageName{NewName: "renamed"}, images.ReplaceImageTags{NewTags: []string{"b", "c"}},
		images.UpdateImageProperty{Op: images.RemoveOp, Name: "old"}, images.ReplaceImageMinDisk{NewMinDisk: 1},
	}).Extract()
	if err != nil {
		t.Fatal(err)
	}
	if text, want := fmt.Sprintln(got.Name, got.Status, got.Tags, got.MinRAMMegabytes, got.MinDiskGigabytes,
		got.SizeBytes, got.VirtualSize, got.Properties["os_distro"], got.Properties["old"], got.Checksum,
		got.Properties["os_hash_value"],
	), fmt.Sprintf("renamed active [b c] 256 1 %d 1048576 debian <nil> %x %x\n", len(content), md5.Sum([]byte(content)),
		sha512.Sum512([]byte(content))); text != want {
		t.Errorf("got  %s\nwant %s", text, want)
	}
	file, err := imagedata.Download(ctx, glance, made.ID).Extract()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if data, err := io.ReadAll(file); err != nil || string(data) != content {
		t.Errorf("the download has %d bytes: %v", len(data), err)
	}
	imported := queueImage(t, u, "imported", "qcow2")
	if err := imageimport.Create(ctx, glance, filepath.Base(imported), imageimport.CreateOpts{
		Name: imageimport.WebDownloadMethod, URI: "https://images.example.org/a.qcow2", // never fetched in a simulation
	}).ExtractErr(); err != nil {
		t.Fatal(err)
	}
	serverFrom(t, u, imported)
	u.Do(t, 403, "GET"+imported+"/file", "")
	pages, err := images.List(glance, images.ListOpts{Limit: 1, Sort: "name:desc", Owner: got.Owner}).AllPages(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if all, err := images.ExtractImages(pages); len(all) != 2 || all[0].Name != "renamed" || all[1].Name != "imported" {
		t.Errorf("the pages have %v: %v", all, err)
	}
}

func TestImageFilters(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "images-filters")
	tagged, hidden := uploadImage(t, u, "tagged"), queueImage(t, u, "hidden", "raw")
	queueImage(t, u, "empty", "qcow2")
	u.Do(t, 204, "PUT"+tagged+"/tags/x", "")
	u.Do(t, 404, "DELETE"+tagged+"/tags/y", "")
	u.Do(t, 200, "PATCH"+hidden, `[{"op": "replace", "path": "/os_hidden", "value": true},
		{"op": "add", "path": "/a~1b", "value": "c"}]`, "Content-Type", imagePatch)
	for query, want := range map[string]string{
		"visibility=shared": "empty tagged", "visibility=shared&sort_key=name&sort_dir=desc": "tagged empty",
		"tag=x": "tagged", "tag=x&tag=y": "", "status=queued": "empty", "os_hidden=True&a/b=c": "hidden",
		"size_min=1": "tagged", "size_max=1": "", "name=in:alpine,empty&sort=name:asc": "alpine empty",
		"created_at=lt:2020-01-01T00:00:00Z": "", "name=empty&created_at=gte:2020-01-01": "empty",
	} {
		if got := imageNames(t, u, query); got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
	}
	for _, query := range []string{"sort=colour", "sort_dir=up", "size_min=x", "marker=x", "limit=-1", "visibility=x"} {
		u.Do(t, 400, "GET"+imagesAPI+"?"+query, "")
	}
	u.Do(t, 300, "GET /image/", "", "X-Auth-Token", "")
	u.Do(t, 200, "GET /image/v2/schemas/image", "")
	proxy := "GET /compute/v2.1/images/" + filepath.Base(tagged)
	if r := u.Do(t, 200, proxy, ""); r.Text("image", "status") != "ACTIVE" {
		t.Errorf("Nova shows %s", r.Body)
	}
	u.Do(t, 404, proxy, "", at("2.36")...)
}

func TestImagesOfOtherHypervisors(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "images-foreign")
	descriptor := "# Disk DescriptorFile\nRW 1 FLAT \"other\" 0\n"
	r := u.Do(t, 400, "PUT"+queueImage(t, u, "a", "vmdk")+"/file", descriptor, asImageFile...)
	if !strings.Contains(r.Text("message"), "only a descriptor") {
		t.Errorf("a descriptor is refused with %s", r.Body)
	}
	var ova strings.Builder
	archive := tar.NewWriter(&ova)
	disk := fstest.MapFS{"a.qcow2": {Data: []byte(qcow2Disk(func([]byte) {}))}}
	if err := errors.Join(archive.AddFS(disk), archive.Close()); err != nil {
		t.Fatal(err)
	}
	image := imagesAPI + "/" +
		u.Do(t, 201, "POST"+imagesAPI, `{"name": "b", "disk_format": "vmdk", "container_format": "ova"}`).Text("id")
	u.Do(t, 204, "PUT"+image+"/file", ova.String(), asImageFile...)
	if r := u.Do(t, 200, "GET"+image, ""); r.Text("status") != "active" || r.Text("container_format") != "ova" {
		t.Errorf("the OVA shows as %s", r.Body)
	}
	serverFrom(t, u, image)
}

func TestBadImages(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "images-bad")
	qcow2, raw := queueImage(t, u, "a", "qcow2"), queueImage(t, u, "b", "raw")
	for want, c := range map[string][2]string{
		"backing file": {qcow2, qcow2Disk(func(head []byte) { head[15] = 200 })}, "not a qcow2": {qcow2, "text"},
		"external file": {qcow2, qcow2Disk(func(head []byte) { head[79] = 4 })}, "is empty": {raw, ""},
		"looks like qcow2": {raw, qcow2Disk(func([]byte) {})},
	} {
		if r := u.Do(t, 400, "PUT"+c[0]+"/file", c[1], asImageFile...); !strings.Contains(r.Text("message"), want) {
			t.Errorf("want %q in %s", want, r.Body)
		}
	}
	u.Do(t, 415, "PUT"+raw+"/file", "text")
	u.Do(t, 413, "PUT"+raw+"/file", "text", append(asImageFile, "X-OpenStack-Image-Size", "60000000000")...)
	u.Do(t, 400, "PUT"+raw+"/file", "text", append(asImageFile, "X-OpenStack-Image-Size", "5")...)
	u.Do(t, 400, "POST"+raw+"/import", `{"method": {"name": "web-download", "uri": "/images/a"}}`)
	u.Do(t, 400, "POST"+raw+"/import", `{"method": {"name": "web-download", "uri": "http://images.invalid/a"}}`)
	u.Do(t, 400, "POST"+raw+"/import", `{"method": {"name": "web-download", "uri": "`+u.URL+`"}}`) // loopback
	u.Do(t, 204, "GET"+raw+"/file", "")
	u.Do(t, 400, "POST /compute/v2.1/servers", bodyOfServerFrom(t, u, raw))
	u.Do(t, 204, "PUT"+raw+"/file", "text", asImageFile...)
	u.Do(t, 409, "PUT"+raw+"/file", "other", asImageFile...)
	for body, status := range map[string]int{
		`{"disk_format": "ploop"}`: 400, `{"min_ram": -1}`: 400, `{"hw_disk_bus": "tape"}`: 400, `{"a": 1}`: 400,
		`{"name": "a\nb"}`: 400, `{"status": "active"}`: 403, `{"visibility": "public"}`: 403, `{"owner": "x"}`: 403,
	} {
		u.Do(t, status, "POST"+imagesAPI, body)
	}
	serverFrom(t, u, raw)
	for change, status := range map[string]int{
		`"op": "replace", "path": "/disk_format", "value": "qcow2"`: 403, `"op": "remove", "path": "/name"`: 403,
		`"op": "add", "path": "/hw_firmware_type", "value": "uefi"`: 409, `"op": "remove", "path": "/none"`: 409,
		`"op": "move", "path": "/name"`: 400, `"op": "replace", "path": "/protected", "value": true`: 200,
	} {
		u.Do(t, status, "PATCH"+raw, "[{"+change+"}]", "Content-Type", imagePatch)
	}
	u.Do(t, 403, "DELETE"+raw, "")
}

func TestImagesOfOtherProjects(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	owner, other, admin := c.NewUser(t, "images-owner"), c.NewUser(t, "images-other"), c.NewAdmin(t, "images-owner")
	viewer := c.NewUserWith(t, "images-owner", "-role", "viewer", "-stack", "images-owner")
	image, shared := uploadImage(t, owner, "secret"), imageNamed(t, other, "debian")
	for _, request := range []string{"GET%s/file", "DELETE%s", "PUT%s/tags/x", "PUT%s/file"} {
		other.Do(t, 404, fmt.Sprintf(request, image), "", asImageFile...)
		viewer.Do(t, 403, fmt.Sprintf(request, image), "", asImageFile...)
	}
	viewer.Do(t, 403, "POST"+imagesAPI, "{}")
	other.Do(t, 404, "GET"+image, "")
	other.Do(t, 400, "POST /compute/v2.1/servers", bodyOfServerFrom(t, other, image))
	if names := imageNames(t, other, "name=secret") + "," + imageNames(t, viewer, "name=secret"); names != ",secret" {
		t.Errorf("another project and a viewer see %q", names)
	}
	other.Do(t, 403, "DELETE"+shared, "")
	admin.Do(t, 409, "DELETE"+shared, "")
	other.Do(t, 206, "GET"+shared+"/file", "", "Range", "bytes=0-3")
	owner.Do(t, 403, "POST"+image+"/actions/deactivate", "")
	admin.Do(t, 204, "POST"+image+"/actions/deactivate", "")
	owner.Do(t, 403, "GET"+image+"/file", "")
	owner.Do(t, 400, "POST /compute/v2.1/servers", bodyOfServerFrom(t, owner, image))
	admin.Do(t, 204, "POST"+image+"/actions/reactivate", "")
	owner.Do(t, 200, "GET"+image+"/file", "")
}

func TestUploadOutlivesItsLeader(t *testing.T) {
	t.Parallel()
	c := cloudtest.Start(t, cloudtest.Fleet)
	u, admin, leader := c.NewUser(t, "team"), c.NewAdmin(t, "admin"), c.Leader(t)
	witness, absent, content := (leader+1)%3, (leader+2)%3, rawDisk("precious")
	u.URL, admin.URL = c.URLs[witness], c.URLs[witness]
	c.KillServer(absent)
	image := uploadImage(t, admin, "precious")
	if files := copiesOf(c, content); len(files) != 2 {
		t.Fatalf("an active image is in %v", files)
	}
	admin.Do(t, 200, "PATCH"+image, `[{"op": "add", "path": "/visibility", "value": "public"}]`,
		"Content-Type", imagePatch)
	c.KillServer(leader)
	if err := c.StartServer(absent); err != nil {
		t.Fatal(err)
	}
	awaitImage(t, u, image+"/file", 200, content)
	server := serverFrom(t, u, image)
	awaitCopies(t, c, content, 3)
	if err := c.StartServer(leader); err != nil {
		t.Fatal(err)
	}

	// A server and a folder keep the file of a deleted image.
	admin.Do(t, 204, "DELETE"+image, "")
	u.Do(t, 404, "GET"+image, "")
	u.Do(t, 202, "POST"+server+"/action", `{"reboot": {"type": "HARD"}}`)
	awaitIdleServer(t, u, server)
	folder := `novaplan { stack = "filed" }` + "\n"
	c.Apply(t, "filed", fmt.Sprintf(folder+"image \"kept\" {\n source = \"upload:sha256:%x\"\n format = \"raw\"\n}\n"+
		"instance \"a\" {\n image = image.kept\n flavor = flavor[\"m1.tiny\"]\n}\n", sha256.Sum256([]byte(content))))
	u.Do(t, 204, "DELETE"+server, "")
	awaitImage(t, u, server, 404)
	spare := uploadImage(t, admin, "spare")
	admin.Do(t, 204, "DELETE"+spare, "")
	awaitCopies(t, c, rawDisk("spare"), 0)
	awaitImage(t, admin, imageNamed(t, admin, "kept")+"/file", 200, content)
	c.Run(t, "destroy", "-purge", "-confirm", "filed", "filed")
	awaitCopies(t, c, content, 0)
}

func TestImagesWithOpenStackClient(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "images-cli")
	sh, dir := u.Shell(t), t.TempDir()
	sent, saved := filepath.Join(dir, "sent"), filepath.Join(dir, "saved")
	if err := os.WriteFile(sent, []byte(rawDisk("cli")), 0o600); err != nil {
		t.Fatal(err)
	}
	sh.Fail("not a qcow2 file", "image create bad --disk-format qcow2 --file", sent)
	sh.Run("image create mine --property a=b --tag old --file", sent)
	sh.Run("image set mine --name ours --min-ram 128 --property c=d --tag new --protected")
	sh.Fail("protected", "image delete ours")
	sh.Run("image unset ours --property a --tag old")
	sh.Run("image set ours --unprotected")
	sh.Expect("ours active", "image list --property c=d --tag new -f value -c Name -c Status")
	sh.Expect("128", "image show ours -f value -c min_ram")
	sh.Run("image save ours --file", saved)
	if data, err := os.ReadFile(saved); string(data) != rawDisk("cli") {
		t.Errorf("the saved file has %d bytes: %v", len(data), err)
	}
	server := serverFrom(t, u, imageNamed(t, u, "ours"))
	sh.Run("server image create guest --name copy --property e=f")
	awaitIdleServer(t, u, server)
	sh.Expect("copy active", "image list --property e=f -f value -c Name -c Status")
	sh.Run("server backup create guest --name nightly --type daily --rotate 1")
	awaitIdleServer(t, u, server)
	sh.Run("image delete ours copy nightly")
	sh.Fail("ours", "image show ours")
}
