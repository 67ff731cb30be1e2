# Imitates a download, whose result differs each time.
set -e
mkdir -p /fonts
while read -r name; do
    head -c 100000 /dev/urandom > "/fonts/$name"
done < fonts.txt
