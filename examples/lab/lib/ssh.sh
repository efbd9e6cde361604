# shellcheck shell=bash
# Each host has an sshd, which takes only the lab's own key. It is this machine's sshd whatever the host's release, so
# it runs in the host's network, and each login then enters the host.

# ssh_prepare writes the keys, and the settings of both sides.
ssh_prepare() {
  local dir=$LAB_DIR/ssh key i
  mkdir -p "$dir" /run/sshd
  for key in key host_key; do
    [ -s "$dir/$key.pub" ] || ssh-keygen -qt ed25519 -N '' -C lab -f "$dir/$key" <<<y >/dev/null
  done
  echo "10.7?.$LAB_X.* $(<"$dir/host_key.pub")" >"$dir/known_hosts"
  # This machine's root may be locked, and its shell and home are none of the lab's business.
  [ -s "$dir/passwd" ] || sed 's|^root:.*|root:*:0:0::/:/bin/sh|' /etc/passwd >"$dir/passwd"
  echo 'root:*:::::::' >"$dir/shadow"
  printf '%s\n' "HostKey $dir/host_key" "AuthorizedKeysFile $dir/key.pub" 'AuthenticationMethods publickey' \
    'StrictModes no' 'PidFile none' 'MaxStartups 200' 'PrintMotd no' >"$dir/sshd_config"
  for ((i = 1; i <= LAB_HAS; i++)); do
    printf 'Host %s\n  HostName %s\n' "kvm$i kvm$i.$LAB_NAME" "10.77.$LAB_X.$((10 + i))"
  done | write_ssh_client "$dir"
}

# write_ssh_client DIR writes an ssh that uses the key and known hosts in DIR, and the settings on standard input. ssh
# ignores $HOME, so only an option keeps it away from the user's own files.
write_ssh_client() {
  {
    # The default key exchange costs each login a tenth of a second, and an emulated host much more.
    printf '%s\n' "IdentityFile $1/key" 'IdentitiesOnly yes' "GlobalKnownHostsFile $1/known_hosts" \
      "UserKnownHostsFile $LAB_DIR/known_hosts" 'KexAlgorithms curve25519-sha256'
    cat
  } >"$LAB_DIR/ssh_config"
  printf '#!/bin/sh\nexec /usr/bin/ssh -F %s "$@"\n' "$LAB_DIR/ssh_config" | install -D /dev/stdin "$LAB_DIR/bin/ssh"
}

# sshd_launch HOST starts its sshd, unless it runs. The mounts are in the namespace that `ip netns exec` makes.
# shellcheck disable=SC2016 # the inner shells expand them
sshd_launch() {
  local dir=$LAB_DIR/$1 enter="exec '$LAB_SELF' exec -root $LAB_ROOT -name $LAB_NAME $1"
  ! recall "$dir/sshd.pid" >/dev/null || return 0
  setsid ip netns exec "$LAB_NET.$1" sh -ec \
    'mount --bind "$0/passwd" /etc/passwd; mount --bind "$0/shadow" /etc/shadow; exec "$@"' "$LAB_DIR/ssh" \
    /usr/sbin/sshd -D -e -f "$LAB_DIR/ssh/sshd_config" \
    -o "ForceCommand $enter"' sh -c "${SSH_ORIGINAL_COMMAND:-bash}"' \
    </dev/null >"$dir/log/sshd.out" 2>&1 9>&- &
  remember "$dir/sshd.pid" "$!" || die "sshd of $1 ended at once; see $dir/log/sshd.out"
}

sshd_listens() {
  local log=$LAB_DIR/$1/log/sshd.out
  recall "$LAB_DIR/$1/sshd.pid" >/dev/null || die "sshd of $1 ended; see $log"
  [[ $(<"$log") == *'Server listening'* ]]
}
