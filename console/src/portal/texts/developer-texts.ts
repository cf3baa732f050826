import { curlWords } from '../../parts/curl-words.ts'
import { useTexts } from './texts.ts'

const en = {
  ...curlWords,
  signedFor: 'Use the secret and format of',
  needsEndpoint:
    'The command is signed with an endpoint’s secret, so you need an endpoint for this type. Its public address doesn’t have to work yet.',
  noRequest: 'This endpoint’s format gives no request that can be copied here.',
  localHint:
    'To test on your own computer, enter the address that you will use later. Then choose “Copy as curl” on a delivery or an event type.',
  download: 'Download schema',
  downloadAll: 'Download all schemas',
}

const others: Partial<Record<string, typeof en>> = {
  de: {
    title: 'Als curl kopieren',
    address: 'Adresse auf Ihrem Rechner',
    help: 'Der Befehl sendet diese Anfrage aus Ihrem Terminal, signiert für den Endpunkt. Dessen Zugangsdaten und eigene Header enthält er nicht.',
    badAddress: 'Geben Sie eine Adresse wie http://localhost:3000/webhooks ein',
    copy: 'Befehl kopieren',
    copied: 'Kopiert.',
    notCopied: 'Ihr Browser hat das Kopieren verweigert. Kopieren Sie den markierten Befehl selbst.',
    run: 'Führen Sie den Befehl innerhalb von fünf Minuten in bash oder zsh aus. Kopieren Sie ihn danach erneut, um eine neue Signatur zu erhalten.',
    omitted: 'Diese Header können geheim sein und fehlen deshalb:',
    signedFor: 'Mit Signaturschlüssel und Format von',
    needsEndpoint:
      'Der Befehl wird mit dem Schlüssel eines Endpunkts signiert. Sie brauchen also einen Endpunkt für diesen Typ. Seine öffentliche Adresse muss noch nicht funktionieren.',
    noRequest: 'Das Format dieses Endpunkts ergibt keine Anfrage, die sich hier kopieren lässt.',
    localHint:
      'Um auf Ihrem Rechner zu testen, geben Sie die Adresse ein, die Sie später verwenden. Wählen Sie dann bei einer Zustellung oder einem Ereignistyp „Als curl kopieren“.',
    download: 'Schema herunterladen',
    downloadAll: 'Alle Schemas herunterladen',
  },
  es: {
    title: 'Copiar como curl',
    address: 'Dirección en tu equipo',
    help: 'El comando envía esta solicitud desde tu terminal, firmada para el endpoint. No incluye sus credenciales ni sus cabeceras personalizadas.',
    badAddress: 'Escribe una dirección como http://localhost:3000/webhooks',
    copy: 'Copiar comando',
    copied: 'Copiado.',
    notCopied: 'Tu navegador no permitió copiar. Copia tú el comando seleccionado.',
    run: 'Ejecútalo en bash o zsh antes de cinco minutos. Después, cópialo de nuevo para obtener otra firma.',
    omitted: 'Estas cabeceras pueden ser secretas y se omiten:',
    signedFor: 'Usar el secreto y el formato de',
    needsEndpoint:
      'El comando se firma con el secreto de un endpoint, así que necesitas uno para este tipo. Su dirección pública aún no tiene que funcionar.',
    noRequest: 'El formato de este endpoint no genera una solicitud que se pueda copiar aquí.',
    localHint:
      'Para probar en tu equipo, escribe la dirección que usarás más adelante. Luego elige «Copiar como curl» en un envío o un tipo de evento.',
    download: 'Descargar esquema',
    downloadAll: 'Descargar todos los esquemas',
  },
  fr: {
    title: 'Copier en curl',
    address: 'Adresse sur votre ordinateur',
    help: 'La commande envoie cette requête depuis votre terminal, signée pour le point de terminaison. Elle ne contient ni ses identifiants ni ses en-têtes personnalisés.',
    badAddress: 'Saisissez une adresse comme http://localhost:3000/webhooks',
    copy: 'Copier la commande',
    copied: 'Commande copiée.',
    notCopied: 'Votre navigateur a refusé la copie. Copiez vous-même la commande sélectionnée.',
    run: 'Exécutez-la dans bash ou zsh sous cinq minutes. Ensuite, copiez-la à nouveau pour obtenir une nouvelle signature.',
    omitted: 'Ces en-têtes peuvent être secrets et sont omis :',
    signedFor: 'Utiliser le secret et le format de',
    needsEndpoint:
      'La commande est signée avec le secret d’un point de terminaison. Il vous en faut donc un pour ce type. Son adresse publique n’a pas encore besoin de fonctionner.',
    noRequest: 'Le format de ce point de terminaison ne produit aucune requête à copier ici.',
    localHint:
      'Pour tester sur votre ordinateur, saisissez l’adresse que vous utiliserez plus tard. Choisissez ensuite « Copier en curl » sur un envoi ou un type d’événement.',
    download: 'Télécharger le schéma',
    downloadAll: 'Télécharger tous les schémas',
  },
}

/** The texts for working on one's own computer. They are apart from the others, so that the first page doesn't load them. */
export function useDeveloperTexts(): typeof en {
  return others[useTexts().language] ?? en
}
