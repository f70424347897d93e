#!/bin/bash
# run_spin.sh - checks the protocol models and every mutation of them; see README.md.
#
# What it is: Spin (package spin, 6.5.2) and gcc on the .pml files beside it, in a temporary
#   folder, a core each (JOBS, default: all). A row of the table below is: expected result, model, flags.
# Run: ./run_spin.sh              everything (the gate)
#      ./run_spin.sh tail         only rows whose model or flags contain this text
#      DEEP=1 ./run_spin.sh roll  the larger sizes as well
#      X="-DN=3 -DR=1 -DCRASHES=2" ./run_spin.sh "seglog "     seglog.pml at another size
# What it shows: a line per run: ok or UNEXPECTED, expected, found, states, depth, seconds, memory, flags; then the
#   summary and `N passed, N failed`. "clean" must be exhaustive with 0 errors; "caught" must end in a violated assertion. A run that
#   ends without a count (6 GB, depth, syntax) is "broken" and a failure. Exit status 0 = all as expected.
X=${X:--DN=2 -DR=2 -DCRASHES=1}
only=${1:-}
cd "$(dirname "$0")" || exit 2
here=$PWD; tmp=$(mktemp -d) || exit 2
trap 'rm -rf "$tmp"' EXIT
table() {
  echo "clean seglog $X"
  for m in READ_NO_FENCE MIN SEAL_NO_COPY FENCE_VOLATILE WIPE ACK_BEFORE_FSYNC QA1 ROLL_LATE_ACK SEAL_NO_CAS FENCE_NOT_BARRIER; do
    echo "caught seglog $X -DM_$m"; done
  echo "clean seglog $X -DFULL"
  echo "caught seglog $X -DFULL -DM_FULL_TWO"
  cat <<'ROWS'
clean  seglog_roll -DNN=3
clean  seglog_roll -DNN=4
caught seglog_roll -DNN=3 -DM_REACH
caught seglog_roll -DNN=4 -DM_REACH
caught seglog_roll -DNN=3 -DM_ACK_IN_FLIGHT
caught seglog_roll -DNN=3 -DM_ROLL_OTHER_L
caught seglog_roll -DNN=3 -DM_OPEN_EARLY
caught seglog_roll -DNN=3 -DM_ROLL_OLD_EPOCH
caught seglog_roll -DNN=4 -DM_ROLL_OTHER_SET
caught seglog_roll -DNN=3 -DM_ZOMBIE_APPEND
caught seglog_roll -DNN=3 -DM_FENCE_ONE
caught seglog_roll -DNN=3 -DM_NO_COPY
caught seglog_roll -DNN=3 -DM_SHOW_BEFORE_SEAL
caught seglog_roll -DNN=3 -DM_SHOW_ABOVE_LAC
caught seglog_roll -DNN=3 -DM_READ_NO_BARRIER
clean  seglog_tail -DROT=1 -DCR=2
clean  seglog_tail -DROT=1 -DN=2
clean  seglog_tail -DROT=1 -DR=2 -DCR=0
caught seglog_tail -DROT=1 -DCR=2 -DM_REACH
caught seglog_tail -DROT=1 -DM_NO_THIRD
caught seglog_tail -DROT=1 -DCR=0 -DNO_BOOT_EPOCH
caught seglog_tail -DROT=1 -DNO_CUT_STICKY
clean  seglog_tail -DROT=1 -DDEAD=1
clean  seglog_tail -DROT=1 -DDEAD=1 -DSTOP
caught seglog_tail -DROT=1 -DDEAD=1 -DM_REACH
caught seglog_tail -DROT=1 -DDEAD=1 -DM_NO_IDLE
caught seglog_tail -DROT=1 -DDEAD=1 -DNO_LAC_HINT
clean  seglog_tail -DUNVERIFIED=1 -DDEAD=1
caught seglog_tail -DUNVERIFIED=1 -DDEAD=1 -DM_REACH
caught seglog_tail -DUNVERIFIED=1 -DDEAD=1 -DM_P9
caught seglog_tail -DUNVERIFIED=1 -DM_LIMBO_F
clean  seglog_tail -DWIPE=1
caught seglog_tail -DWIPE=1 -DM_REACH
caught seglog_tail -DWIPE=1 -DM_P2
clean  seglog_tail -DUNVERIFIED=1 -DROT=1 -DROT_SEEN -DR=2 -DCR=0
caught seglog_tail -DUNVERIFIED=1 -DROT=1 -DROT_SEEN -DR=2 -DCR=0 -DM_P10
clean  seglog_tail -DSTALE -DR=2
caught seglog_tail -DSTALE -DR=2 -DM_P12
caught seglog_tail -DSTALE -DR=2 -DNO_ASK_CUT
clean  seglog_tail -DNO_BOOT_EPOCH
caught seglog_tail -DNO_BOOT_EPOCH -DM_FENCE_TABLE
caught seglog_tail -DM_OLD_BLOCKS
clean  seglog_repair -DN=2
clean  seglog_repair -DN=1 -DFAULTS=1
clean  seglog_repair -DN=1 -DREADER
caught seglog_repair -DN=1 -DM_REACH
caught seglog_repair -DN=1 -DM_CHANGE_OPEN
caught seglog_repair -DN=1 -DM_SOURCE_END
caught seglog_repair -DN=1 -DM_REPORT_UNSYNCED
caught seglog_repair -DN=1 -DM_VERSION_NOT_KEPT
caught seglog_repair -DN=1 -DM_REPORT_ANY_VERSION
caught seglog_repair -DN=1 -DM_REPORT_AFTER_TRIM
caught seglog_repair -DN=1 -DM_DROP_EARLY
caught seglog_repair -DN=1 -DM_DROP_STALE
caught seglog_repair -DN=1 -DM_RETIRE_INCOMING
caught seglog_repair -DN=1 -DREADER -DM_READ_OLD_SET
ROWS
  [ -n "$DEEP" ] && cat <<'ROWS'
clean  seglog_roll -DNN=3 -DC0=1 -DCX=2
clean  seglog_tail -DROT=1 -DR=2
clean  seglog_tail -DROT=1 -DDEAD=1 -DN=2
clean  seglog_tail -DUNVERIFIED=1 -DDEAD=1 -DN=2
ROWS
}
# One row: its line to FILE, first word ok or UNEXPECTED.
row() { # file want model flags
  local file=$1 want=$2 model=$3 flags=$4 d=$1.d o=$1.d/out.txt found e s t m r depth
  mkdir -p "$d"
  ( cd "$d" && cp "$here/$model.pml" . || exit
    # shellcheck disable=SC2086
    spin $flags -a "$model.pml" >spin.txt 2>&1 || exit
    gcc -O2 -w -DSAFETY -DCOLLAPSE -DVECTORSZ=2048 -DMEMLIM=6000 -o pan pan.c &&
      ./pan -E -m400000 -w26 >out.txt 2>&1 )
  e=$(grep -oE 'errors: [0-9]+' "$o" 2>/dev/null | cut -d' ' -f2)
  if   grep -qE 'invalid array|VECTORSZ' "$o" 2>/dev/null; then found=broken
  elif grep -qE 'assertion violated' "$o" 2>/dev/null; then found=caught
  elif [ "$e" = 0 ] && ! grep -qE 'max search depth|Search not completed|out of memory|reached -DMEMLIM' "$o"; then found=clean
  else found=broken; fi
  s=$(awk '/states, stored/{print $1; exit}' "$o" 2>/dev/null); depth=$(grep -oE 'depth reached [0-9]+' "$o" 2>/dev/null | cut -d' ' -f3)
  t=$(awk '/elapsed time/{print $4; exit}' "$o" 2>/dev/null); m=$(awk '/total actual memory/{printf "%d", $1; exit}' "$o" 2>/dev/null)
  [ "$want" = "$found" ] && r=ok || r=UNEXPECTED
  { printf '%-10s want=%-6s found=%-6s states=%-9s depth=%-4s t=%ss mem=%sMB  %s %s\n' $r "$want" $found "${s:--}" "${depth:--}" "${t:--}" "${m:--}" "$model" "$flags"
    [ $r = ok ] || { head -5 "$d/spin.txt"; head -3 "$o"; } 2>/dev/null; } >"$file"
  rm -rf "$d"
  cat "$file"
}

t0=$SECONDS n=0
while read -r want model flags; do
  case "$model $flags" in *"$only"*) ;; *) continue ;; esac
  while [ "$(jobs -rp | wc -l)" -ge "${JOBS:-$(nproc)}" ]; do wait -n; done
  n=$((n+1))
  row "$tmp/row$n" "$want" "$model" "$flags" &
done < <(table)
wait
[ $n -gt 0 ] || { echo "FAIL: no row matches '$only'"; exit 2; }
ok=$(cat "$tmp"/row* | grep -c '^ok ')
echo "$(cat "$tmp"/row* | grep -c '^ok .*want=clean') clean and $(cat "$tmp"/row* | grep -c '^ok .*want=caught') caught as expected, $((SECONDS-t0)) s"
echo "$ok passed, $((n-ok)) failed"
[ "$ok" = "$n" ]
