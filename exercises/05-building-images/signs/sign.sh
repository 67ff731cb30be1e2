set -e
if [ ! -s /fonts/sans ]; then
    echo "the fonts are not installed: see README.md" >&2
    exit 1
fi
price=$(grep "^${1:?name a product} " data/prices.txt)
echo "*** $price ***"
