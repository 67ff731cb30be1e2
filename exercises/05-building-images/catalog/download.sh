# Imitates a download from a supplier, who asks for the token in the variable TOKEN.
set -e
: "${TOKEN:?the supplier needs a token}"
echo "catalog for customer $(echo "$TOKEN" | sha256sum | cut -c 1-12)" > /catalog.txt
