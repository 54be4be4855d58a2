package container

import "testing"

func TestFilesOnVolumes(t *testing.T) {
	const mountinfo = `612 519 0:52 / / rw,relatime - overlay overlay rw,lowerdir=/l,upperdir=/u,workdir=/w
613 612 0:55 / /proc rw,nosuid - proc proc rw
620 612 259:1 /volumes/a /data rw,relatime - ext4 /dev/nvme0n1p1 rw
621 612 0:60 / /mnt/my\040files rw,relatime - nfs4 127.0.0.1:/ rw
622 612 259:1 /volumes/shop.db /srv/shop.db rw,relatime - ext4 /dev/nvme0n1p1 rw
`
	for path, want := range map[string]bool{
		"/data/shop.db":          true,
		"/data/nested/shop.db":   true,
		"/mnt/my files/shop.db":  true,
		"/srv/shop.db":           true,
		"/shop.db":               false,
		"/database/shop.db":      false,
		"/mnt/shop.db":           false,
		"/holdfast-data/shop.db": false,
	} {
		if got := isBelowMount(path, mountinfo); got != want {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
}
